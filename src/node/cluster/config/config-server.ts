import { DecodeError } from "../../../core/encoding/codec.ts";
import { KvError } from "../../../core/errors.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { clusterConfigJson } from "../../../core/layout/config-json.ts";
import {
  readClusterConfig,
  type ConfigResponse,
  type ConfigQuery,
  type ConfigRequest,
} from "../../../core/messages/cluster-config.ts";
import type { Instant } from "../../../ports/clock.ts";
import type { Ballots } from "./ballots.ts";
import type { ConfigChanges } from "./config-changes.ts";
import type { ConfigManager } from "./config-manager.ts";
import type { Store } from "../../replica/store/store.ts";

interface ConfigServerModules {
  readonly ballots: Pick<Ballots, "respond">;
  readonly changes: Pick<ConfigChanges, "enqueue">;
  readonly configManager: Pick<ConfigManager, "adopt" | "current" | "stored">;
  readonly store: Pick<Store, "space">;
}

/**
 * Serves peers' requests about the cluster configuration, which `ConfigClient` sends. Paxos messages go to `Ballots`:
 * `promise`, `accept`, and `take`, which announces the decision. The other requests fetch the configuration (`get`),
 * deliver a newer one (`adopt`) or forward a change (`change`), and are all answered with the resulting configuration.
 * Failures are returned as responses.
 */
export class ConfigServer {
  readonly #modules: ConfigServerModules;

  constructor(modules: ConfigServerModules) {
    this.#modules = modules;
  }

  async respond(request: ConfigRequest, deadline: Instant): Promise<ConfigResponse> {
    try {
      if (request.ask === "promise" || request.ask === "accept" || request.ask === "take") {
        return { kind: "vote", vote: await this.#modules.ballots.respond(request) };
      }
      return {
        kind: "document",
        document: clusterConfigJson(await this.#handleQuery(request, deadline)),
      };
    } catch (error) {
      return { kind: "failed", error: asKvError(error) };
    }
  }

  async #handleQuery(request: ConfigQuery, deadline: Instant): Promise<ClusterConfig> {
    const { changes, configManager, store } = this.#modules;
    const { layout } = configManager.current;
    if (request.ask === "change") return changes.enqueue(request.change, deadline);
    // `toTake` announces a change that every member must store. It is better refused now than stored by only some.
    // `upkeep` is the class of writes that includes the node's own metadata.
    if (request.ask === "get" && request.toTake === true && !store.space.admits("upkeep")) {
      throw new KvError(
        "change-unknown",
        "this member has no disk space to store a new cluster configuration; free some space and retry",
      );
    }
    if (request.ask === "adopt") {
      await configManager.adopt(readClusterConfig(request.document, layout));
    }
    return configManager.stored();
  }
}

function asKvError(error: unknown): KvError {
  if (error instanceof KvError) return error;
  const why = error instanceof DecodeError ? "cannot read" : "could not store";
  return new KvError(
    "change-unknown",
    `this member ${why} the cluster configuration`,
    {},
    { cause: error },
  );
}
