import { VERSION } from "../../core/releases/build.ts";
import { addressText } from "../../core/address.ts";
import type { Address } from "../../core/address.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterDocument } from "../../core/layout/cluster-document.ts";
import type { Config } from "../../core/config/config.ts";
import type { Member } from "../../core/layout/layout.ts";
import type { Voter } from "../../core/layout/voters.ts";
import { isAtLeast, presenceOf } from "../../core/membership/presence.ts";
import type { Presence, Signs } from "../../core/membership/presence.ts";
import { LATE_PEER, SILENT_PEER } from "../../core/membership/suspicion.ts";
import type { SuspicionOptions } from "../../core/membership/suspicion.ts";
import type { HeartbeatAnswer } from "../../core/messages/heartbeat.ts";
import type { Introduction } from "../../core/releases/features.ts";
import { SILENT_RELEASE } from "../../core/releases/release.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { MemberState, MemberView } from "../../ports/node-view.ts";
import type { Purpose } from "../../ports/replicas.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Transport } from "../../ports/transport.ts";
import { ActingRight } from "./acting-right.ts";
import { ClockGuard } from "./clock-guard.ts";
import type { Coordinators } from "./coordinators.ts";
import { KnownMember } from "./known-member.ts";
import { ReachGuard } from "./reach-guard.ts";
import type { Heard } from "./known-member.ts";
import { WatchedTransport } from "./watched-transport.ts";

export interface MembershipOptions extends SuspicionOptions {
  readonly id: NodeId;
  readonly role: Config["role"];
  readonly heartbeatEveryMs: number;
  readonly peerSuspectInFlightMax: number;
  readonly clockOffsetMaxMs: number;
  readonly requestTimeoutMaxMs: number;
}

export interface MembershipModules {
  readonly clock: Clock;
  readonly telemetry: Telemetry;
  readonly document: () => ClusterDocument;
  /** By what this node votes on the cluster document. */
  readonly voter: () => Voter;
  readonly transport: Transport;
  /** undefined: nobody asks this node. */
  readonly coordinators?: Pick<Coordinators, "areLagging" | "onDocument"> | undefined;
}

/** How often peers are judged within `heartbeatEveryMs`. */
const JUDGEMENTS_PER_HEARTBEAT = 4;
/** A peer is distant when its round trip is more than this many times as long as the quickest peer's, */
const DISTANT_FACTOR = 4;
/** and longer by more than this: a difference that no client notices does not change who is asked first. */
const DISTANT_LEAST_MS = 20;

/** What is known of a node that is no member. */
const STRANGER: Signs = {
  isConnected: false,
  hasAnswered: false,
  hasAsked: false,
  standing: "silent",
};

/**
 * Knows which members are up, as far as this node can tell from its own requests. A suspicion changes in which
 * order replicas are asked, and how many requests a silent peer gets. It never changes who is a member, what counts
 * toward a quorum, or what a returning node tells a healthy one.
 */
export class Membership {
  readonly actingRight: ActingRight;
  readonly clockGuard: ClockGuard;
  readonly reachGuard: ReachGuard;
  /** All requests to peers go through it, because a peer is judged by those that it leaves unanswered. */
  readonly transport: WatchedTransport;
  /** No request but a heartbeat has been sent for long, so peers are judged less often. */
  isResting = false;
  readonly #options: MembershipOptions;
  readonly #modules: MembershipModules;
  readonly #members: Map<NodeId, KnownMember>;
  /** The members that this node keeps connections to: all present ones, and those that left a moment ago. */
  #reached: readonly Member[] = [];
  readonly #farewells = new Set<Timer>();
  #judgeTimer: Timer | undefined;
  readonly #openedAt: Instant;
  /** The newest version of the cluster document that is known to count. It counts from then on. */
  #counted = 0;

  constructor(options: MembershipOptions, modules: MembershipModules) {
    this.#options = options;
    this.#modules = modules;
    const peers = modules.document().layout.others(options.id);
    this.#members = new Map(peers.map((peer) => [peer, new KnownMember(options)]));
    this.#reached = modules.document().layout.members;
    this.#openedAt = modules.clock.now();
    this.actingRight = new ActingRight({
      ...modules,
      self: options.id,
      isConnected: (member) => this.isAtLeast(member, "connected"),
      members: this.#members,
    });
    this.transport = new WatchedTransport(options, { ...modules, members: this.#members });
    this.clockGuard = new ClockGuard(options, {
      ...modules,
      members: this.#members,
      // Its answers tell its clock, whether it has asked this node anything or not.
      isAnswering: (peer) =>
        isAtLeast(presenceOf({ ...this.#signs(peer), hasAsked: true }), "late"),
    });
    const stateOf = (peer: NodeId): MemberState => this.#state(peer);
    this.reachGuard = new ReachGuard({
      ...modules,
      self: options.id,
      isMember: options.role === "member",
      stateOf,
    });
  }

  /** Begins to judge the peers. */
  start(): void {
    this.#judgeLater();
  }

  /**
   * Follows a change of the members. A node that joins is connected at once. A node that leaves stays connected for
   * `requestTimeoutMaxMs`: operations that began before may still need it, and it has to hear that it has left.
   *
   * @returns those that have joined
   */
  follow(): readonly NodeId[] {
    this.actingRight.onDocument();
    this.#modules.coordinators?.onDocument();
    const { members } = this.#modules.document().layout;
    const ids = new Set(members.map(({ id }) => id));
    const leaving = this.#reached.filter(({ id }) => !ids.has(id));
    if (leaving.length > 0 || !this.#staysAmong(members)) {
      const farewell = this.#modules.clock.after(this.#options.requestTimeoutMaxMs, () => {
        this.#farewells.delete(farewell);
        this.#letGo();
      });
      this.#farewells.add(farewell);
    }
    return this.#reach([...members, ...leaving]);
  }

  #letGo(): void {
    const { members } = this.#modules.document().layout;
    this.#reach(this.#staysAmong(members) ? members : []);
  }

  #staysAmong(members: readonly Member[]): boolean {
    const { id, role } = this.#options;
    return role === "coordinator" || members.some((member) => member.id === id);
  }

  #reach(reached: readonly Member[]): readonly NodeId[] {
    this.#reached = reached;
    const peers = new Set(reached.map(({ id }) => id).filter((id) => id !== this.#options.id));
    const joining = [...peers].filter((peer) => !this.#members.has(peer));
    for (const peer of joining) this.#members.set(peer, new KnownMember(this.#options));
    this.transport.reach(reached);
    for (const peer of this.#members.keys()) if (!peers.has(peer)) this.#forget(peer);
    return joining;
  }

  #forget(peer: NodeId): void {
    this.#members.delete(peer);
    const { metrics } = this.#modules.telemetry;
    const { clockOffset, hints, peerConnected, peerInflight, peerQueued } = metrics;
    const { peerRoundTrip, peerSuspect } = metrics;
    // Nothing is known of the peer any more, and old values must not raise an alert.
    const ofPeer = [clockOffset, hints, peerConnected, peerInflight, peerQueued];
    for (const gauge of [...ofPeer, peerRoundTrip, peerSuspect]) gauge.with(peer).set(Number.NaN);
  }

  /**
   * Nobody acts by an earlier cluster document any more: all other members have the present one, or a majority has had it
   * for so long that the others have lost the right to act.
   */
  get isSpread(): boolean {
    const { layout, version, voters } = this.#modules.document();
    if (voters === undefined) return this.#isEveryoneUpToDate;
    if (version <= this.#counted) return true;
    const others = layout.others(this.#options.id);
    const hasIt = (peer: NodeId): boolean => {
      const { documentVersion = 0, lagging } = this.#members.get(peer)?.answer ?? {};
      return documentVersion >= version && lagging !== true;
    };
    const isEverywhere = others.every(hasIt) && this.#modules.coordinators?.areLagging !== true;
    const isSpread = isEverywhere || this.actingRight.hasLapsedElsewhere;
    if (isSpread) this.#counted = version;
    return isSpread;
  }

  /** Nobody acts by an earlier cluster document than this one, as this node or another one has found out. */
  counts(version: number): void {
    this.#counted = Math.max(this.#counted, version);
  }

  /** All other members answer and have the present cluster document, or a later one. */
  get #isEveryoneUpToDate(): boolean {
    const { version } = this.#modules.document();
    return this.#everyone(({ documentVersion }) => documentVersion >= version);
  }

  /** No partition is moving, and all other members are there and know that. */
  get isSteady(): boolean {
    return this.#modules.document().layout.transfer === undefined && this.#isEveryoneUpToDate;
  }

  /** What the peer said of itself last; undefined while it does not answer. */
  answerOf(peer: NodeId): HeartbeatAnswer | undefined {
    return this.isAtLeast(peer, "late") ? this.#members.get(peer)?.answer : undefined;
  }

  #everyone(isSo: (answer: HeartbeatAnswer) => boolean): boolean {
    return this.#modules
      .document()
      .layout.others(this.#options.id)
      .every((peer) => {
        const answer = this.answerOf(peer);
        return answer !== undefined && isSo(answer);
      });
  }

  close(): void {
    for (const farewell of this.#farewells) farewell.cancel();
    this.#judgeTimer?.cancel();
  }

  /** The members that this node keeps connections to, itself left out. */
  get peers(): readonly NodeId[] {
    return [...this.#members.keys()];
  }

  has(peer: NodeId): boolean {
    return this.#members.has(peer);
  }

  /** A new connection to the peer has been made. */
  connected(peer: NodeId): void {
    this.#members.get(peer)?.connected();
  }

  /** The peer has sent a heartbeat. */
  asked(peer: NodeId): void {
    this.#members.get(peer)?.asked();
  }

  /** This node has told the peer which cluster document it has. */
  told(peer: NodeId): void {
    const member = this.#members.get(peer);
    if (member !== undefined) member.toldAt = this.#modules.clock.now();
  }

  /** For each member: how long ago this node last told it that the document before the present one is the newest. */
  quietMs(): Readonly<Record<string, number>> {
    const now = this.#modules.clock.now();
    const quiet = [...this.#members].map(([peer, { toldFormerAt = this.#openedAt }]) => [
      peer,
      now - toldFormerAt,
    ]);
    return Object.fromEntries(quiet);
  }

  /** The peer has answered a heartbeat. */
  heard(peer: NodeId, heard: Heard): void {
    this.#members.get(peer)?.heard(heard, this.#modules.document().version);
    if (heard.answer.counts === true) this.counts(heard.answer.documentVersion);
    this.actingRight.renew();
    // Judged here because an operation only looks at the verdict, unless a clock has jumped.
    this.clockGuard.judge();
  }

  /** Smoothed; undefined: it has answered no heartbeat on the present connection. */
  roundTripMs(peer: NodeId): number | undefined {
    return this.#members.get(peer)?.roundTripMs;
  }

  /** What the peer said of itself when this node connected to it. */
  introductionOf(peer: NodeId): Introduction | undefined {
    return this.transport.introductionOf(peer);
  }

  /** Most other members say that this node was removed. */
  get isRemoved(): boolean {
    return this.reachGuard.isRemoved;
  }

  /** Where the peer is, by its own account and by this node's connection to it; undefined: unknown. */
  addressOf(peer: NodeId): Address | undefined {
    const state = this.transport.peerState(peer);
    return state.kind === "connected" ? state.address : undefined;
  }

  isAtLeast(peer: NodeId, step: Presence): boolean {
    return isAtLeast(presenceOf(this.#signs(peer)), step);
  }

  #signs(peer: NodeId): Signs {
    const isConnected = this.transport.peerState(peer).kind === "connected";
    return this.#members.get(peer)?.signs(isConnected, this.#modules.clock) ?? STRANGER;
  }

  /** The peer is prompt and, as far as it says, has everything that it acknowledged. */
  isWhole(peer: NodeId): boolean {
    return (
      this.isAtLeast(peer, "prompt") && this.#members.get(peer)?.answer?.resynchronising === false
    );
  }

  /** The peer is about to end: others are asked before it. */
  stopping(peer: NodeId): void {
    const member = this.#members.get(peer);
    if (member !== undefined) member.isStopping = true;
  }

  /** As far as the peer says, it can store what it mints, and is not about to end. */
  mints(peer: NodeId): boolean {
    const { answer, isStopping } = this.#members.get(peer) ?? {};
    return isStopping !== true && answer?.readOnly !== true;
  }

  /** Ranks the peers for a request: the one with the lowest cost is asked first. */
  cost(peer: NodeId, purpose: Purpose): number {
    const presence = presenceOf(this.#signs(peer));
    if (!isAtLeast(presence, "met")) return 5;
    const { answer, isStopping } = this.#members.get(peer) ?? {};
    if (isStopping === true || answer?.resynchronising === true) return 4;
    if (purpose === "mint" && !this.mints(peer)) return 4;
    if (presence !== "prompt") return presence === "late" ? 2 : 3;
    // A peer that is still copying partitions might first have to be brought what it lacks.
    return this.#isDistant(peer) || answer?.transferring === true ? 1 : 0;
  }

  view(node: NodeId): MemberView {
    return {
      state: this.#state(node),
      release: this.#releaseOf(node),
      clockOffset: this.clockGuard.offset(node),
    };
  }

  #releaseOf(node: NodeId): string | undefined {
    if (node === this.#options.id) return VERSION;
    if (!this.isAtLeast(node, "connected")) return undefined;
    return this.introductionOf(node)?.release ?? SILENT_RELEASE;
  }

  #state(node: NodeId): MemberState {
    if (node === this.#options.id) return { kind: "self" };
    const state = this.transport.peerState(node);
    if (state.kind !== "connected") return state;
    switch (presenceOf(this.#signs(node))) {
      case "away":
      case "connected":
        return { kind: "unreachable", reason: "connected, but it has answered no heartbeat yet" };
      case "answered":
        return { kind: "unreachable", reason: `connected, but ${this.#unasked()}` };
      case "met":
        return { kind: "suspect", reason: SILENT_PEER, forMs: this.#suspectMs(node) };
      case "late":
        return { kind: "suspect", reason: LATE_PEER, forMs: this.#suspectMs(node) };
      case "prompt":
        return { kind: "connected" };
    }
  }

  #suspectMs(node: NodeId): number {
    const now = this.#modules.clock.now();
    return now - (this.#members.get(node)?.suspectSince ?? now);
  }

  #unasked(): string {
    const own = this.#modules.document().layout.members.find(({ id }) => id === this.#options.id);
    const where = own === undefined ? "" : ` to ${addressText(own.address)}, where this node is`;
    return `it has sent no heartbeat yet${where}`;
  }

  #judgeLater(): void {
    const { clock } = this.#modules;
    const { heartbeatEveryMs } = this.#options;
    const usualMs = heartbeatEveryMs / JUDGEMENTS_PER_HEARTBEAT;
    const everyMs = this.isResting ? heartbeatEveryMs : usualMs;
    const dueAt = clock.now() + everyMs;
    this.#judgeTimer = clock.after(everyMs, () => {
      const lateMs = clock.now() - dueAt;
      this.#judge(lateMs > usualMs ? lateMs : 0);
      this.#judgeLater();
    });
  }

  /** After a pause of this node's own process, answers may lie unread, so no peer is suspected for that time. */
  #judge(heldUpMs: number): void {
    const { clock, telemetry } = this.#modules;
    const now = clock.now();
    for (const [peer, member] of this.#members) {
      const { roundTripMs, suspicion } = member;
      if (heldUpMs > 0) suspicion.excuse(heldUpMs, now);
      const before = suspicion.standing(now);
      const standing = member.judge(now);
      if (standing === "silent" && before !== standing) {
        telemetry.metrics.suspicions.with(peer).add();
        telemetry.log.info({ peer, patienceMs: suspicion.patienceMs() }, "peer is suspect");
      }
      telemetry.metrics.peerSuspect.with(peer).set(standing === "prompt" ? 0 : 1);
      if (roundTripMs !== undefined) {
        telemetry.metrics.peerRoundTrip.with(peer).set(roundTripMs / 1_000);
      }
      const offsetMs = this.clockGuard.offset(peer)?.offsetMs;
      if (offsetMs !== undefined) telemetry.metrics.clockOffset.with(peer).set(offsetMs / 1_000);
    }
    this.clockGuard.judge();
    this.reachGuard.judge({ heldUp: heldUpMs > 0 });
  }

  #isDistant(peer: NodeId): boolean {
    const own = this.#members.get(peer)?.roundTripMs;
    if (own === undefined) return false;
    let quickest = own;
    for (const { roundTripMs } of this.#members.values()) {
      if (roundTripMs !== undefined && roundTripMs < quickest) quickest = roundTripMs;
    }
    return own > DISTANT_FACTOR * quickest && own > quickest + DISTANT_LEAST_MS;
  }
}
