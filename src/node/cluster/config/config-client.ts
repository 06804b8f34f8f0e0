import type { ReplicaResponse } from "../../../core/response.ts";
import { DecodeError } from "../../../core/encoding/codec.ts";
import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import {
  readClusterConfig,
  type ConfigResponse,
  type ConfigQuery,
  type ConfigRequest,
} from "../../../core/messages/cluster-config.ts";
import type { ConfigVote, VoteRequest } from "../../../core/messages/config-vote.ts";
import type { Instant } from "../../../ports/clock.ts";
import { requestPeer, type PeerRequestModules } from "../request-peer.ts";

/** Sends requests about the cluster configuration to a member's `ConfigServer`, and decodes the responses. */
export class ConfigClient {
  readonly #modules: PeerRequestModules;

  constructor(modules: PeerRequestModules) {
    this.#modules = modules;
  }

  /**
   * Fetches, delivers or changes the configuration, and returns the one that the member then has.
   * @throws KvError the failure that the member reports
   */
  async send(
    member: NodeId,
    query: ConfigQuery,
    deadline: Instant,
  ): Promise<ReplicaResponse<ClusterConfig>> {
    const before = this.#modules.clusterConfig();
    const response = await this.#send(member, query, deadline);
    if (response.kind !== "ok") return response;
    try {
      if (response.value.kind !== "document")
        throw new DecodeError("the response contains no cluster configuration");
      const json = response.value.document;
      // The JSON omits the layout while the cluster has its first one, and the parser then fills in the one passed
      // here. This node may have moved to a later layout during the request, so that case uses the one from before.
      const { layout } =
        fieldsOf(json)?.has("layout") === true ? this.#modules.clusterConfig() : before;
      return { kind: "ok", value: readClusterConfig(json, layout, before.access) };
    } catch (error) {
      if (error instanceof DecodeError) return { kind: "unknown", reason: "damaged-answer" };
      throw error;
    }
  }

  /**
   * Sends a Paxos message.
   * @throws KvError the failure that the member reports
   */
  async vote(
    member: NodeId,
    query: VoteRequest,
    deadline: Instant,
  ): Promise<ReplicaResponse<ConfigVote>> {
    const response = await this.#send(member, query, deadline);
    if (response.kind !== "ok") return response;
    if (response.value.kind === "vote") return { kind: "ok", value: response.value.vote };
    return { kind: "unknown", reason: "damaged-answer" };
  }

  async #send(
    member: NodeId,
    query: ConfigRequest,
    deadline: Instant,
  ): Promise<ReplicaResponse<Exclude<ConfigResponse, { readonly kind: "failed" }>>> {
    // The peer protocol calls the cluster configuration the "document".
    const request = { kind: "document", question: query } as const;
    const requested = { peer: member, request, deadline };
    const response = await requestPeer(requested, this.#modules);
    if (response.kind !== "ok") return response;
    if (response.value.kind === "failed") throw response.value.error;
    return { kind: "ok", value: response.value };
  }
}
