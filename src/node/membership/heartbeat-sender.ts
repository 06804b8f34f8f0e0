import { DecodeError } from "../../core/encoding/codec.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { decodeHeartbeatResponse } from "../../core/messages/heartbeat.ts";
import type { HeartbeatResponse } from "../../core/messages/heartbeat.ts";
import { encodeRequest, envelopeOf } from "../../core/messages/request.ts";
import type { PeerRequest } from "../../core/messages/request.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { Reply } from "../../ports/transport.ts";
import type { Heard } from "./known-member.ts";
import type { Membership } from "./membership.ts";

/** How long a heartbeat may take to be answered. It is long because even a slow answer is a sign of life. */
const ANSWER_MS_MAX = 2_000;
/** Spreads the heartbeats of nodes that were started together. */
const JITTER = 0.25;

export interface HeartbeatSenderModules {
  readonly clock: Clock;
  readonly rng: Rng;
  readonly document: () => ClusterConfig;
  readonly membership: Membership;
  /** Called before the peer's answer counts. */
  readonly onHeard: (peer: NodeId, answer: HeartbeatResponse) => void;
  /** Called after that: whatever waits for other members may go on. */
  readonly onTold: () => void;
}

interface Asking {
  /** What the peer is asked, called when it is sent. */
  readonly question: (peer: NodeId) => PeerRequest;
  /** What stands in for `heartbeatEveryMs` while the node rests. */
  readonly restPauseMs?: () => number | undefined;
}

/** The newest heartbeat to a peer. */
interface Beat {
  readonly at: Instant;
  readonly next: Timer;
  /** The next one is put off, because the node rested. */
  readonly isRare: boolean;
}

/** Asks every peer how it is, on a new connection at once, then every `heartbeatEveryMs`. */
export class HeartbeatSender {
  readonly #everyMs: number;
  readonly #modules: HeartbeatSenderModules & Asking;
  readonly #beats = new Map<NodeId, Beat>();
  #closed = false;

  constructor(
    { heartbeatEveryMs }: { readonly heartbeatEveryMs: number },
    modules: HeartbeatSenderModules & Asking,
  ) {
    this.#everyMs = heartbeatEveryMs;
    this.#modules = modules;
  }

  /** A peer that is connected by now has been asked already. */
  start(): void {
    const { peers } = this.#modules.membership;
    for (const peer of peers) if (!this.#beats.has(peer)) this.beat(peer);
  }

  /** Asks the peer now, then periodically for as long as it is a member. Without a connection nothing is sent. */
  beat(peer: NodeId): void {
    const { clock, membership, restPauseMs, rng } = this.#modules;
    if (this.#closed) return;
    if (!membership.has(peer)) return void this.#beats.delete(peer);
    this.#ask(peer);
    const rareMs = restPauseMs?.();
    const everyMs = rareMs ?? this.#everyMs;
    const delayMs = Math.round(everyMs * (1 - JITTER + 2 * JITTER * rng.fraction()));
    this.#beats.get(peer)?.next.cancel();
    const next = clock.after(delayMs, () => this.beat(peer));
    this.#beats.set(peer, { at: clock.now(), next, isRare: rareMs !== undefined });
  }

  /**
   * A node at rest asks back whoever asks it, unless that is the peer's own asking back. So a peer that has news, or never
   * rests, is asked as often as ever, and between two nodes at rest question and answer travel together.
   */
  askBack(peer: NodeId): void {
    const beat = this.#beats.get(peer);
    if (beat?.isRare !== true) return;
    const { clock, membership } = this.#modules;
    const echoMs = (membership.roundTripMs(peer) ?? 0) + this.#everyMs / 2;
    if (clock.now() - beat.at >= echoMs) this.beat(peer);
  }

  /** Asks at once all whose next heartbeat was put off. */
  wake(): void {
    for (const [peer, { isRare }] of this.#beats) if (isRare) this.beat(peer);
  }

  close(): void {
    this.#closed = true;
    for (const { next } of this.#beats.values()) next.cancel();
  }

  #ask(peer: NodeId): void {
    const { clock, document, membership, question } = this.#modules;
    const sentAt = clock.now();
    const sentWallMs = clock.wallMs();
    membership.transport.probe(peer, {
      deadline: sentAt + ANSWER_MS_MAX,
      encode: (writer) =>
        encodeRequest(writer, envelopeOf(document(), ANSWER_MS_MAX), question(peer)),
      onReply: (reply) => {
        const answer = responseOf(reply);
        if (answer !== undefined) this.#heard(peer, { answer, sentAt, sentWallMs });
      },
    });
  }

  #heard(peer: NodeId, said: Omit<Heard, "respondedAt">): void {
    const { clock, membership, onHeard, onTold } = this.#modules;
    const respondedAt = clock.now();
    onHeard(peer, said.answer);
    membership.heard(peer, { ...said, respondedAt });
    onTold();
  }
}

/** A refusal, for example because of another epoch, counts as no answer at all. */
function responseOf(reply: Reply): HeartbeatResponse | undefined {
  if (reply.kind !== "payload") return undefined;
  try {
    return decodeHeartbeatResponse(reply.payload);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
