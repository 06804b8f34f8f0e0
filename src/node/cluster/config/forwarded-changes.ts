import { reasonText } from "../../../core/response.ts";
import { KvError } from "../../../core/errors.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { ConfigChange } from "../../../core/layout/config-change.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { Membership } from "../membership/membership.ts";
import { CHANGE_MS_MAX } from "./config-changes.ts";
import type { ConfigClient } from "./config-client.ts";
import type { ConfigManager } from "./config-manager.ts";

interface ForwardedChangesModules {
  readonly client: Pick<ConfigClient, "send">;
  readonly clock: Clock;
  readonly configManager: Pick<ConfigManager, "adopt" | "current">;
  readonly membership: Pick<Membership, "isAtLeast">;
}

export class ForwardedChanges {
  readonly #modules: ForwardedChangesModules;

  constructor(modules: ForwardedChangesModules) {
    this.#modules = modules;
  }

  /** @throws KvError as `ConfigChanges.change` */
  async change(change: ConfigChange, timeoutMs: number = CHANGE_MS_MAX): Promise<ClusterConfig> {
    const { client, clock, configManager, membership } = this.#modules;
    const { members } = configManager.current.layout;
    // `prompt` is the highest level of liveness: the member is likely to respond immediately.
    const member = members.find(({ id }) => membership.isAtLeast(id, "prompt"));
    if (member === undefined) {
      throw new KvError(
        "members-missing",
        "this coordinator-only node has no responsive member to forward the change to; retry, or send it to a member",
      );
    }
    const deadline = clock.now() + Math.min(timeoutMs, CHANGE_MS_MAX);
    const response = await client.send(member.id, { ask: "change", change }, deadline);
    if (response.kind === "ok") {
      await configManager.adopt(response.value);
      return response.value;
    }
    const why = `the change was forwarded to ${member.id}, which ${reasonText(response.reason)}`;
    throw new KvError(response.kind === "refused" ? "members-missing" : "change-unknown", why);
  }
}
