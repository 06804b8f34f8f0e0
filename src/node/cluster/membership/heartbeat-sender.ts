import { DecodeError } from "../../../core/encoding/codec.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import {
  decodeHeartbeatResponse,
  type HeartbeatResponse,
} from "../../../core/messages/heartbeat.ts";
import { encodeRequest, type PeerRequest } from "../../../core/messages/request.ts";
import type { Clock, Instant, Timer } from "../../../ports/clock.ts";
import type { Rng } from "../../../ports/rng.ts";
import type { Reply } from "../../../ports/transport.ts";
import type { ReceivedHeartbeat } from "./known-member.ts";
import type { Membership } from "./membership.ts";
import { envelopeOf } from "../../../core/messages/envelope.ts";

/** The heartbeat timeout. It is long because even a slow response shows that the peer is alive. */
const RESPONSE_MS_MAX = 2_000;
/** Spreads the heartbeats of nodes that were started together. */
const JITTER = 0.25;
/**
 * With more peers than this, heartbeats are handled in rounds: all are sent together, and not every response is
 * followed by an evaluation, which renews the configuration lease and checks the clocks. An evaluation visits every
 * member, so the cost would otherwise be quadratic.
 */
const PEERS_WITHOUT_ROUNDS_MAX = 4;

export interface HeartbeatSenderModules {
  readonly clock: Clock;
  readonly rng: Rng;
  readonly clusterConfig: () => ClusterConfig;
  readonly membership: Membership;
  /** Called with a response before `Membership` records it. */
  readonly onHeartbeatResponse: (peer: NodeId, response: HeartbeatResponse) => void;
  /** Called after `Membership` has recorded and evaluated a response, to wake tasks that wait for other members. */
  readonly onRecorded: () => void;
}

interface HeartbeatSource {
  /** Builds the heartbeat request at the time of sending. */
  readonly buildRequest: (peer: NodeId) => PeerRequest;
  /**
   * The longer interval that replaces `heartbeatEveryMs` in idle mode, which saves CPU in a cluster that has long been
   * unused; undefined outside that mode.
   */
  readonly idleIntervalMs?: () => number | undefined;
}

/** The latest heartbeat to a peer. */
interface SentHeartbeat {
  readonly at: Instant;
  readonly next: Timer;
  /** The next heartbeat was scheduled with the longer interval of idle mode. */
  readonly isPostponed: boolean;
}

/**
 * Sends heartbeats to every peer: immediately on a new connection, then every `heartbeatEveryMs`. It passes the
 * responses to `Membership`. Members (`Heartbeats`) and coordinator-only nodes (`CoordinatorHeartbeat`) differ only in
 * the request.
 */
export class HeartbeatSender {
  readonly #everyMs: number;
  readonly #modules: HeartbeatSenderModules & HeartbeatSource;
  readonly #heartbeats = new Map<NodeId, SentHeartbeat>();
  #nextRoundAt: Instant = 0;
  #evaluatedAt: Instant = -Infinity;
  #isClosed = false;

  constructor(
    { heartbeatEveryMs }: { readonly heartbeatEveryMs: number },
    modules: HeartbeatSenderModules & HeartbeatSource,
  ) {
    this.#everyMs = heartbeatEveryMs;
    this.#modules = modules;
  }

  /** Skips peers that have already been sent a heartbeat because they connected earlier. */
  start(): void {
    const { peers } = this.#modules.membership;
    for (const peer of peers) if (!this.#heartbeats.has(peer)) this.beat(peer);
  }

  /** Sends a heartbeat now, then periodically while the peer is a member. */
  beat(peer: NodeId): void {
    const { clock, membership, idleIntervalMs } = this.#modules;
    if (this.#isClosed) return;
    if (!membership.has(peer)) {
      this.#heartbeats.delete(peer);
      return;
    }
    this.#send(peer);
    const idleMs = idleIntervalMs?.();
    const delayMs = idleMs === undefined ? this.#activeDelayMs() : this.#jittered(idleMs);
    this.#heartbeats.get(peer)?.next.cancel();
    const next = clock.after(delayMs, () => this.beat(peer));
    this.#heartbeats.set(peer, { at: clock.now(), next, isPostponed: idleMs !== undefined });
  }

  /**
   * Called when a peer's heartbeat has arrived. In idle mode this node sends one back at once, so that it learns of a
   * change in the peer's state without waiting for the long idle interval. It does not if it has just sent one: the
   * peer's heartbeat is then itself such an echo, and the two nodes would never stop.
   */
  echo(peer: NodeId): void {
    const beat = this.#heartbeats.get(peer);
    if (beat?.isPostponed !== true) return;
    const { clock, membership } = this.#modules;
    // An echo of this node's last heartbeat takes one round trip. Half an interval is added as a margin.
    const echoMs = (membership.roundTripMs(peer) ?? 0) + this.#everyMs / 2;
    if (clock.now() - beat.at >= echoMs) this.beat(peer);
  }

  /** Immediately sends all heartbeats that idle mode has postponed. */
  wake(): void {
    for (const [peer, { isPostponed }] of this.#heartbeats) if (isPostponed) this.beat(peer);
  }

  close(): void {
    this.#isClosed = true;
    for (const { next } of this.#heartbeats.values()) next.cancel();
  }

  /** The delay before a peer's next heartbeat outside idle mode. */
  #activeDelayMs(): number {
    const delayMs = this.#jittered(this.#everyMs);
    if (!this.#usesRounds) return delayMs;
    // The first heartbeat of a round finds `#nextRoundAt` past or near, and schedules the next round. The others join
    // that one.
    const now = this.#modules.clock.now();
    if (this.#nextRoundAt - now < this.#everyMs * JITTER) this.#nextRoundAt = now + delayMs;
    return Math.floor(this.#nextRoundAt - now);
  }

  #jittered(ms: number): number {
    return Math.round(ms * (1 - JITTER + 2 * JITTER * this.#modules.rng.fraction()));
  }

  get #usesRounds(): boolean {
    return this.#heartbeats.size > PEERS_WITHOUT_ROUNDS_MAX;
  }

  #send(peer: NodeId): void {
    const { clock, clusterConfig, membership, buildRequest } = this.#modules;
    const sentAt = clock.now();
    const sentWallMs = clock.wallMs();
    // Unlike `send`, `probe` ignores the limit on requests in flight. Only a response clears the suspicion of a peer,
    // so heartbeats must get through.
    membership.transport.probe(peer, {
      deadline: sentAt + RESPONSE_MS_MAX,
      encode: (writer) =>
        encodeRequest(writer, envelopeOf(clusterConfig(), RESPONSE_MS_MAX), buildRequest(peer)),
      onReply: (reply) => {
        const response = responseOf(reply);
        if (response !== undefined) this.#onResponse(peer, { response, sentAt, sentWallMs });
      },
    });
  }

  #onResponse(peer: NodeId, reported: Omit<ReceivedHeartbeat, "respondedAt">): void {
    const { clock, membership, onHeartbeatResponse, onRecorded } = this.#modules;
    const respondedAt = clock.now();
    onHeartbeatResponse(peer, reported.response);
    // A routine response repeats the peer's previous one, and no request is waiting for it. Rounds are more than half
    // an interval apart, so one evaluation per half interval still gives each round about one.
    const skipsEvaluation =
      this.#usesRounds &&
      respondedAt - this.#evaluatedAt < this.#everyMs / 2 &&
      membership.isRoutine(peer, reported.response);
    membership.recordResponse(peer, { ...reported, respondedAt });
    if (skipsEvaluation) return;
    this.#evaluatedAt = respondedAt;
    membership.evaluate();
    onRecorded();
  }
}

/** A rejection, for example because the peer uses another layout epoch, is treated as no response. */
function responseOf(reply: Reply): HeartbeatResponse | undefined {
  if (reply.kind !== "payload") return undefined;
  try {
    return decodeHeartbeatResponse(reply.payload);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
