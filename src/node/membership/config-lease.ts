import { KvError, type Outcome } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isVoter, votesNeeded, type Voter } from "../../core/layout/voters.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { KnownMember, Moment } from "./known-member.ts";

/**
 * How long a majority's confirmation that there is no newer cluster configuration remains valid. This spans dozens of
 * heartbeats, so that a busy machine does not lose its lease.
 */
const LEASE_MS = 8_000;
/**
 * After this time, no node still uses a configuration that a majority has replaced. The last lease on it has expired,
 * even on a clock that runs 20% slower than this node's.
 */
export const LEASE_EXPIRY_MS = 10_000;
/** How long an operation waits for the lease to be renewed. */
const WAIT_MS_MAX = 2_000;
const RETRY_AFTER_MS = 1_000;
/** With this many voters or fewer, every change needs all of them. */
const ALL_VOTERS_MAX = 2;

interface ConfigLeaseModules {
  readonly self: NodeId;
  readonly clock: Clock;
  /** The identity with which this node votes. */
  readonly voter: () => Voter;
  readonly clusterConfig: () => ClusterConfig;
  readonly isConnected: (member: NodeId) => boolean;
  /** All members except this node. */
  readonly members: ReadonlyMap<NodeId, KnownMember>;
}

/**
 * The configuration lease decides whether this node may coordinate requests with its cluster configuration. A majority
 * of the voters (the members that vote on configuration changes) can decide a new configuration while this node is
 * partitioned from them. So the lease expires unless a majority has recently confirmed, in heartbeat responses, that it
 * knows no newer one. In turn, a configuration change waits until the leases of all nodes that missed it have expired.
 */
export class ConfigLease {
  readonly #modules: ConfigLeaseModules;
  /**
   * When the lease expires. Both clocks are checked: the monotonic one stops during suspend, and the wall clock can
   * jump.
   */
  #until: Moment = { at: 0, wallMs: 0 };
  /** When this node started using its current configuration. */
  #since: Instant;
  /**
   * The version of a proposed configuration that this node has voted for, and whose voters can make further changes
   * without this node; 0 if there is none. While it is newer than the current version, even a voter that every change
   * has needed so far must have its lease confirmed.
   */
  #acceptedVersion = 0;
  #hasHeld = false;
  readonly #waiting = new Set<() => void>();

  constructor(modules: ConfigLeaseModules) {
    this.#modules = modules;
    this.#since = modules.clock.now();
    this.renew();
  }

  get holds(): boolean {
    const { clock } = this.#modules;
    return clock.now() < this.#until.at && clock.wallMs() < this.#until.wallMs;
  }

  /** Whether the lease has been valid since this node started. Until then its configuration may be of any age. */
  get hasHeld(): boolean {
    return this.#hasHeld;
  }

  /**
   * Waits for a valid lease.
   * @returns undefined if the lease is valid now.
   * @throws KvError `starting-or-draining` with this outcome if it is not renewed within 2 s, or by `until`
   */
  whenValid(outcome: Outcome, until: Instant): Promise<void> | undefined {
    if (this.holds) return undefined;
    const { clock } = this.#modules;
    // Without a connection to a majority, waiting is pointless. Fail fast so that the client tries another node.
    if (!this.#reachesMajority) return Promise.reject(refusal(outcome));
    return new Promise((resolve, reject) => {
      const end = (): void => {
        late.cancel();
        resolve();
      };
      this.#waiting.add(end);
      const late = clock.after(Math.min(WAIT_MS_MAX, until - clock.now()), () => {
        this.#waiting.delete(end);
        reject(refusal(outcome));
      });
    });
  }

  get #reachesMajority(): boolean {
    const { clusterConfig, isConnected, self, voter } = this.#modules;
    const { voters = new Map<NodeId, string>() } = clusterConfig();
    const others = [...voters.keys()].filter((id) => id !== self && isConnected(id));
    const own = isVoter(clusterConfig(), self, voter()) ? 1 : 0;
    return others.length + own >= votesNeeded(voters, this.#lost(voters));
  }

  /** Called when this node has switched to a new cluster configuration. */
  onConfig(): void {
    const { clock, members } = this.#modules;
    this.#since = clock.now();
    for (const member of members.values())
      member.previousLeaseGrantedAt = member.leaseGrantedAt ?? member.previousLeaseGrantedAt;
    this.renew();
  }

  /** Called before this node reports that it has accepted a proposal, and at startup if it had accepted one. */
  onAccepted(version: number, voters: ReadonlySet<string>): void {
    const isNeeded = voters.size <= ALL_VOTERS_MAX && voters.has(this.#modules.self);
    this.#acceptedVersion = isNeeded ? 0 : version;
    this.renew();
  }

  /** Recomputes the lease. Called whenever a member may have responded to a heartbeat. */
  renew(): void {
    this.#until = this.#granted();
    if (!this.holds) return;
    this.#hasHeld = true;
    for (const end of this.#waiting) end();
    this.#waiting.clear();
  }

  #granted(): Moment {
    const { clock, clusterConfig, self, voter } = this.#modules;
    const { version, voters } = clusterConfig();
    if (voters === undefined) return FOREVER;
    const isVoting = isVoter(clusterConfig(), self, voter());
    if (isVoting && voters.size <= ALL_VOTERS_MAX && this.#acceptedVersion <= version)
      return FOREVER;
    const needed = votesNeeded(voters, this.#lost(voters)) - (isVoting ? 1 : 0);
    const confirmed = this.#others(voters)
      .flatMap((member) => member.confirmed ?? [])
      .toSorted((a, b) => b.at - a.at)
      .slice(0, needed);
    const oldest = confirmed.at(-1) ?? { at: clock.now(), wallMs: clock.wallMs() };
    if (confirmed.length < needed) return { at: 0, wallMs: 0 };
    const wallMs = Math.min(oldest.wallMs, ...confirmed.map((moment) => moment.wallMs));
    return { at: oldest.at + LEASE_MS, wallMs: wallMs + LEASE_MS };
  }

  /**
   * Whether all leases on earlier configurations have expired, even on nodes that never saw the current one. This is
   * true once a majority of the voters has had the current one for `LEASE_EXPIRY_MS`.
   */
  get haveOlderLeasesExpired(): boolean {
    const { clock, clusterConfig, self, voter } = this.#modules;
    const { version, votedSince, voters } = clusterConfig();
    if (voters === undefined || version === votedSince) return false;
    const before = clock.now() - LEASE_EXPIRY_MS;
    const isOwn = isVoter(clusterConfig(), self, voter()) && this.#since <= before;
    const others = this.#others(voters).filter(
      ({ response, versionSeenAt }) =>
        (response?.configVersion ?? 0) >= version && versionSeenAt <= before,
    );
    return others.length + (isOwn ? 1 : 0) >= votesNeeded(voters, this.#lost(voters));
  }

  /** The other voters that still have the data directory registered for their vote. */
  #others(voters: ReadonlyMap<NodeId, string>): readonly KnownMember[] {
    const { clusterConfig, members } = this.#modules;
    return [...voters.keys()].flatMap((id) => {
      const member = members.get(id);
      const reported = member && voterOf(member);
      return member !== undefined && reported && isVoter(clusterConfig(), id, reported)
        ? [member]
        : [];
    });
  }

  /** The number of voters that report a different data directory than the one registered for their vote. */
  #lost(voters: ReadonlyMap<NodeId, string>): number {
    const { members, self, voter } = this.#modules;
    return [...voters].filter(([id, directory]) => {
      const member = members.get(id);
      const reported = id === self ? voter() : member && voterOf(member);
      return (
        reported?.directory !== undefined && reported.directory !== directory && !reported.claims
      );
    }).length;
  }
}

function refusal(outcome: Outcome): KvError {
  const detail = `no contact with a majority of members in the last ${LEASE_MS / 1_000} s; try another node`;
  return new KvError("starting-or-draining", detail, {
    reason: "no-majority",
    outcome,
    retryAfterMs: RETRY_AFTER_MS,
  });
}

/** @returns undefined until the member has responded to a heartbeat */
function voterOf({ response }: KnownMember): Voter | undefined {
  return (
    response && { directory: response.directory.directoryId, claims: response.claims === true }
  );
}

const FOREVER: Moment = { at: Infinity, wallMs: Infinity };
