import { jsonOf } from "../../../core/encoding/json-fields.ts";
import { utf8 } from "../../../core/encoding/bytes.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { ReportBytes } from "../../../core/messages/report.ts";
import { reasonText, type ReplicaResponse } from "../../../core/response.ts";
import type { UsageResponse } from "../../../core/usage/cluster-usage.ts";
import type { MemberUsage } from "../../../core/usage/usage.ts";
import type { Clock, Instant } from "../../../ports/clock.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import { requestPeer } from "../../cluster/request-peer.ts";
import type { UsageCounter } from "./usage-counter.ts";

/** How long a request may take. If new counts take longer, it returns the previous ones. */
const TOTAL_MS_MAX = 1_400;
const POLL_MS = 100;
/** The time that a member has for its response to the last poll. */
const RESPONSE_MS_MIN = 400;

interface CountState {
  /** undefined before the member's first count has finished. */
  readonly usage?: MemberUsage | undefined;
  /** The time until the member may count again. */
  readonly delayMs: number;
}

interface UsageReportsModules {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly membership: Pick<Membership, "transport" | "view">;
  /** undefined on a coordinator-only node. */
  readonly counter?: Pick<UsageCounter, "delayMs" | "latest"> | undefined;
}

/** Collects the usage figures of all members. */
export class UsageReports {
  readonly #modules: UsageReportsModules;
  #inFlight: Promise<readonly UsageResponse[]> | undefined;

  constructor(modules: UsageReportsModules) {
    this.#modules = modules;
  }

  /** Resolves within {@link TOTAL_MS_MAX} or the timeout. Concurrent callers with enough time share one result. */
  all(timeoutMs = Infinity): Promise<readonly UsageResponse[]> {
    if (timeoutMs < TOTAL_MS_MAX) return this.#pollAll(timeoutMs);
    this.#inFlight ??= this.#pollAll(TOTAL_MS_MAX).finally(() => {
      this.#inFlight = undefined;
    });
    return this.#inFlight;
  }

  /** This member's response to a peer, as JSON. */
  respond(): ReplicaResponse<ReportBytes> {
    return { kind: "ok", value: utf8(JSON.stringify(this.#localState())) };
  }

  #pollAll(withinMs: number): Promise<readonly UsageResponse[]> {
    const { members } = this.#modules.clusterConfig().layout;
    return Promise.all(members.map(({ id }) => this.#poll(id, withinMs)));
  }

  /** `latest` also schedules a new count if the figures are outdated, so a later poll gets newer ones. */
  #localState(): CountState {
    const { counter } = this.#modules;
    return { usage: counter?.latest(), delayMs: counter?.delayMs ?? 0 };
  }

  /**
   * Polls a member until its figures include everything written before this call, or that would take too long. Members
   * respond at once instead of waiting for their count, because the failure detector suspects a peer that is slow.
   */
  async #poll(node: NodeId, withinMs: number): Promise<UsageResponse> {
    const { clock, self } = this.#modules;
    const begun = clock.now();
    const deadline = begun + withinMs;
    for (;;) {
      const sentAfterMs = clock.now() - begun;
      const state = node === self ? this.#localState() : await this.#request(node, deadline);
      if ("reason" in state) return { node, reason: state.reason };
      const { delayMs, usage } = state;
      // `ageMs` is the time since the count began, or 0 if nothing has changed since. If this call was at least that
      // old when it sent the request, the count began after the call did.
      const isFresh = usage !== undefined && usage.ageMs <= sentAfterMs;
      // Return old figures if the member would have too little time to respond to another poll.
      if (isFresh || clock.now() + delayMs + POLL_MS > deadline - RESPONSE_MS_MIN) {
        return usage === undefined ? { node, reason: "it is still counting" } : { node, usage };
      }
      await new Promise<void>((resolve) => {
        clock.after(delayMs + POLL_MS, resolve);
      });
    }
  }

  async #request(node: NodeId, deadline: Instant): Promise<CountState | { reason: string }> {
    const { clock, clusterConfig, membership } = this.#modules;
    // Tests for a connection: a peer's release is known only while it is connected.
    if (membership.view(node).release === undefined) return { reason: "it is unreachable" };
    const response = await requestPeer(
      { peer: node, request: { kind: "usage" }, deadline },
      { clock, clusterConfig, transport: membership.transport },
    );
    if (response.kind !== "ok") return { reason: `it ${reasonText(response.reason)}` };
    // Not validated further: the peer is authenticated.
    const state = jsonOf(response.value) as Partial<CountState> | undefined;
    if (state === undefined) return { reason: "its response is not valid JSON" };
    return { delayMs: 0, ...state };
  }
}
