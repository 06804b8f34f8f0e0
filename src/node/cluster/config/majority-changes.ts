import { reasonText } from "../../../core/response.ts";
import { KvError } from "../../../core/errors.ts";
import type { NodeId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { changedConfig, type ConfigChange } from "../../../core/layout/config-change.ts";
import { clusterConfigJson } from "../../../core/layout/config-json.ts";
import { isVoter, votesNeeded } from "../../../core/layout/voters.ts";
import { readClusterConfig } from "../../../core/messages/cluster-config.ts";
import {
  isHigherBallot,
  type AcceptedConfig,
  type ConfigBallot,
  type ConfigVote,
  type VoteRequest,
} from "../../../core/messages/config-vote.ts";
import { sleep, type Clock, type Instant } from "../../../ports/clock.ts";
import { isUnresponsive } from "../../../ports/node-view.ts";
import type { Rng } from "../../../ports/rng.ts";
import { StorageError } from "../../../ports/storage.ts";
import { LEASE_EXPIRY_MS } from "../membership/config-lease.ts";
import type { ConfigurationPropagation } from "../membership/configuration-propagation.ts";
import type { Membership } from "../membership/membership.ts";
import type { Store } from "../../replica/store/store.ts";
import type { Ballots } from "./ballots.ts";
import type { ConfigClient } from "./config-client.ts";
import type { ConfigManager } from "./config-manager.ts";
import { assert } from "../../../core/assert.ts";

/** The pause before a retry, after this proposer was preempted or too few voters responded. */
const PAUSE_MS = 100;
/** How long to retry without a majority before rejecting a change that no voter was asked to accept yet. */
const NO_MAJORITY_MS_MAX = 3_000;
/** A failure is reported this long before the caller's deadline, so that the response arrives in time. */
const DEADLINE_MARGIN_MS = 200;
/** The polling interval while waiting for votes, or for a configuration to take effect. */
const POLL_MS = 50;
/** Once a majority has stored a new configuration, the remaining members get this long to confirm it. */
const STRAGGLER_MS_MAX = 500;

interface MajorityChangesModules {
  readonly self: NodeId;
  readonly ballots: Pick<Ballots, "respond">;
  readonly client: Pick<ConfigClient, "vote">;
  readonly clock: Clock;
  readonly configManager: Pick<ConfigManager, "adopt" | "current">;
  readonly membership: Pick<Membership, "responseOf" | "view"> & {
    readonly propagation: Pick<ConfigurationPropagation, "checkInEffect" | "recordInEffect">;
  };
  readonly rng: Rng;
  readonly store: Pick<Store, "directory">;
}

/** The state of one call of `change`, across all its ballots. */
interface Attempt {
  readonly begun: Instant;
  readonly deadline: Instant;
  /** Voters were asked to accept the change, so it may already be decided. */
  mayBeDecided: boolean;
  /** Why the change has not succeeded yet. */
  failures: string;
}

interface Votes {
  readonly responses: ReadonlyMap<NodeId, ConfigVote>;
  /** How many voters granted the request. */
  readonly granted: number;
  /** Normally a majority of the voters; see `lostVoterCount` for the exception. */
  readonly needed: number;
  /** Why the other members failed. */
  readonly failures: string;
}

/**
 * The Paxos proposer for cluster configurations; any member can run it. Each version is one instance of single-decree
 * Paxos, whose acceptors (`Ballots`) are the voters of the version before it. There is no log and no leader. A vote
 * belongs to a member's data directory, because a node that loses its disk loses its promises.
 *
 * Invariant 1: each version number has at most one configuration. Suppose that n1 and n2 accept n1's version 8, and n1
 * crashes before it tells anyone that it is decided. If n3 now decided its own version 8 with n2, the members could
 * place keys differently under one version number. So a proposer first collects promises from a majority. If one of
 * them has accepted a proposal, the proposer completes the one with the highest ballot, and then proposes its own
 * change as version 9.
 *
 * Invariant 2: a version is proposed only when the one before it is in effect, which means that every node has it or
 * has lost its configuration lease. So nodes that coordinate requests are at most one version apart. Safe changes rely
 * on that. With N=3, each step of (R=1, W=3) to (R=2, W=3) to (R=2, W=2) is safe. But a partitioned node two versions
 * behind would still read with R=1, and miss writes that others acknowledge with W=2. The stages of a rebalance work in
 * the same way. A change also returns only once its own version is in effect.
 *
 * See docs/design/002-buckets.md.
 */
export class MajorityChanges {
  readonly #modules: MajorityChangesModules;
  #round = 0;
  /** The newest version that this proposer has found in effect. It can be ahead of this node's own configuration. */
  #versionInEffect = 0;

  constructor(modules: MajorityChangesModules) {
    this.#modules = modules;
  }

  /**
   * Call this for one change at a time.
   *
   * @returns the cluster configuration after the change
   * @throws KvError what `changedConfig` throws; `members-missing`: nothing was changed; `change-unknown`
   */
  async change(change: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    const { configManager } = this.#modules;
    const attempt: Attempt = {
      begun: this.#modules.clock.now(),
      deadline: deadline - DEADLINE_MARGIN_MS,
      mayBeDecided: false,
      failures: "no voter was contacted",
    };
    for (;;) {
      const base = configManager.current;
      await this.#untilInEffect(base, attempt);
      const prepared = await this.#prepare(base, attempt);
      if (prepared === undefined) continue;
      const { ballot, accepted } = prepared;
      const isOwnProposal = accepted === undefined;
      const next = isOwnProposal
        ? changedConfig(base, change, this.#unreachable(base))
        : readClusterConfig(accepted.document, base.layout, base.access);
      // The change has no effect, or has been made already.
      if (next === base) return base;
      // From here on, a failure can no longer report that the requested change was not made.
      if (isOwnProposal) attempt.mayBeDecided = true;
      if (!(await this.#accept(base, next, { ballot, attempt }))) continue;
      const responses = await this.#distribute(base, next, attempt.deadline);
      // That completed an earlier proposal. The requested change comes next, and does nothing if it was that proposal.
      if (!isOwnProposal) continue;
      await this.#untilInEffect(next, attempt, responses);
      return next;
    }
  }

  /**
   * Paxos phase 1.
   * @returns undefined if the caller must retry with a newer configuration or a higher ballot.
   */
  async #prepare(
    base: ClusterConfig,
    attempt: Attempt,
  ): Promise<{ ballot: ConfigBallot; accepted: AcceptedConfig | undefined } | undefined> {
    const ballot = this.#nextBallot();
    const request = { ask: "promise", version: base.version + 1, ballot } as const;
    const votes = await this.#requestVotes(base, request, attempt.deadline);
    if (!(await this.#checkQuorum(votes, base, attempt))) return undefined;
    return { ballot, accepted: latestAccepted(votes) };
  }

  /** Paxos phase 2. @returns whether `next` is decided */
  async #accept(
    base: ClusterConfig,
    next: ClusterConfig,
    { ballot, attempt }: { readonly ballot: ConfigBallot; readonly attempt: Attempt },
  ): Promise<boolean> {
    assert(next.version === base.version + 1, "the voters of a version decide only the next one");
    const document = clusterConfigJson(next);
    const request = { ask: "accept", version: next.version, ballot, document } as const;
    const votes = await this.#requestVotes(base, request, attempt.deadline);
    return this.#checkQuorum(votes, base, attempt);
  }

  /** Whether enough voters granted the request. If not, adopts a newer configuration from them, or backs off. */
  async #checkQuorum(votes: Votes, base: ClusterConfig, attempt: Attempt): Promise<boolean> {
    const { clock, configManager, rng } = this.#modules;
    // A voter with a newer configuration sends it along. This version is then decided, and the change starts over.
    const decided = [...votes.responses.values()]
      .filter(({ version }) => version > base.version)
      .toSorted((a, b) => b.version - a.version)[0]?.decided;
    if (decided !== undefined) {
      try {
        await configManager.adopt(readClusterConfig(decided, base.layout, base.access));
      } catch (error) {
        attempt.failures = voteErrorText(error);
        throw failureOf(attempt);
      }
      return false;
    }
    if (votes.granted >= votes.needed) return true;
    attempt.failures = `the change got ${votes.granted} of the ${votes.needed} votes that it needs${votes.failures}`;
    for (const { promised } of votes.responses.values()) {
      if (promised !== undefined) this.#round = Math.max(this.#round, promised.round);
    }
    // While the change cannot have been decided, fail early. Otherwise use all the time to learn its outcome.
    const { begun, deadline, mayBeDecided } = attempt;
    const until = mayBeDecided ? deadline : Math.min(deadline, begun + NO_MAJORITY_MS_MAX);
    if (clock.now() >= until) throw failureOf(attempt);
    // The jitter keeps two proposers from preempting each other for ever.
    await sleep(clock, PAUSE_MS * (0.5 + rng.fraction()));
    return false;
  }

  /**
   * Sends the decided configuration to every member.
   * @returns the responses of those that have stored it
   */
  async #distribute(
    base: ClusterConfig,
    next: ClusterConfig,
    deadline: Instant,
  ): Promise<ReadonlyMap<NodeId, ConfigVote>> {
    const request = { ask: "take", document: clusterConfigJson(next) } as const;
    // The configuration is decided, whether or not this node can store it. `voteErrorText` rethrows only bugs.
    await this.#modules.configManager.adopt(next).catch(voteErrorText);
    const members = [...base.layout.members, ...next.layout.members].map(({ id }) => id);
    const { responses } = await this.#queryMembers([...new Set(members)], next, {
      request,
      deadline,
    });
    return new Map([...responses].filter(([, { version }]) => version >= next.version));
  }

  /**
   * Waits until no node can coordinate with an earlier configuration. `checkInEffect` finds that out by itself, also if
   * a member is down. The `responses` can only shorten the wait.
   *
   * @param responses from the members that stored it, with the time since each last renewed an earlier lease
   */
  async #untilInEffect(
    clusterConfig: ClusterConfig,
    attempt: Attempt,
    responses: ReadonlyMap<NodeId, ConfigVote> = new Map(),
  ): Promise<void> {
    const { clock, membership } = this.#modules;
    const leasesExpireAt = clock.now() + this.#olderLeasesLeftMs(clusterConfig, responses);
    while (this.#versionInEffect < clusterConfig.version) {
      if (this.#checkInEffect(clusterConfig) || clock.now() >= leasesExpireAt) {
        this.#versionInEffect = clusterConfig.version;
        membership.propagation.recordInEffect(clusterConfig.version);
      } else if (clock.now() >= attempt.deadline) {
        attempt.failures = this.#leaseWaitText(clusterConfig, attempt);
        throw failureOf(attempt);
      } else await sleep(clock, POLL_MS);
    }
  }

  #checkInEffect({ version }: ClusterConfig): boolean {
    const { configManager, membership } = this.#modules;
    const ownVersion = configManager.current.version;
    // By invariant 2, a later version exists only once this one is in effect.
    if (ownVersion > version) return true;
    // `propagation` knows only about this node's own version, which is an earlier one if its disk has failed.
    return ownVersion === version && membership.propagation.checkInEffect();
  }

  /** Says whose configuration lease a stored change is waiting for. */
  #leaseWaitText(
    { layout, version, votedSince }: ClusterConfig,
    { mayBeDecided }: Attempt,
  ): string {
    const { membership, self } = this.#modules;
    const behind = layout
      .others(self)
      .filter((id) => (membership.responseOf(id)?.configVersion ?? 0) < version);
    const which = mayBeDecided
      ? "the change"
      : "the previous change (or an earlier attempt of this one)";
    const within = `within ${LEASE_EXPIRY_MS / 1_000} s`;
    const when =
      // `votedSince` is the version that introduced voters and leases, at the end (finalisation) of an upgrade.
      version === votedSince
        ? "only when every member has it, because it is the cluster's first finalisation"
        : `${within} if a majority of the members is up`;
    const wait =
      behind.length === 0
        ? `a coordinator-only node (a node without data) has vanished without confirming it. It takes effect ${within}, when that node's configuration lease expires`
        : `${behind.join(", ")} did not confirm it. It takes effect ${when}`;
    return `${which} is stored, but ${wait}. It is safe to repeat the command then`;
  }

  /**
   * The time until all nodes without this configuration have lost their leases; Infinity if the responses do not tell.
   */
  #olderLeasesLeftMs(
    clusterConfig: ClusterConfig,
    responses: ReadonlyMap<NodeId, ConfigVote>,
  ): number {
    const { voters = new Map<NodeId, string>(), layout } = clusterConfig;
    const absent = layout.members.filter(({ id }) => !responses.has(id));
    const votes = [...responses].filter(([id, vote]) => isVoter(clusterConfig, id, vote));
    // Coordinator-only nodes, which do not vote, hold leases too. A voter omits `coordinatorsQuietMs` if none of them
    // can still have a lease from it on an earlier configuration.
    const hasNoCoordinators = votes.every(
      ([, { coordinatorsQuietMs }]) => coordinatorsQuietMs === undefined,
    );
    if (absent.length === 0 && hasNoCoordinators) return 0;
    // This version introduced voters. A member that has missed it uses no lease, so no expiry stops it.
    if (clusterConfig.version === clusterConfig.votedSince) return Infinity;
    const needed = votesNeeded(voters, lostVoterCount(voters, responses));
    if (votes.length < needed) return Infinity;
    // Each voter reports its quiet time for each node: how long ago it last confirmed that node's lease on an earlier
    // configuration. A lease needs a majority, which includes one of any `needed` voters. So it has expired once that
    // many have been quiet for a lease's length, and the `needed`-th longest quiet time decides.
    const leaseLeftMs = (quietOf: (vote: ConfigVote) => number): number => {
      const quiet = votes.map(([, vote]) => quietOf(vote)).toSorted((a, b) => b - a);
      return LEASE_EXPIRY_MS - (quiet[needed - 1] ?? 0);
    };
    // A missing `quietMs` proves nothing, so it counts as 0. A missing `coordinatorsQuietMs` means no such lease.
    const ofMembers = absent.map(({ id }) => leaseLeftMs(({ quietMs }) => quietMs?.[id] ?? 0));
    return Math.max(
      0,
      ...ofMembers,
      leaseLeftMs((vote) => vote.coordinatorsQuietMs ?? Infinity),
    );
  }

  #unreachable({ layout }: ClusterConfig): readonly NodeId[] {
    const { membership, self } = this.#modules;
    return layout.others(self).filter((id) => isUnresponsive(membership.view(id).state));
  }

  #nextBallot(): ConfigBallot {
    const { self, store } = this.#modules;
    this.#round += 1;
    // `#round` restarts with the process, but `run` grows with each start of the node, so no ballot is used twice.
    return { round: this.#round, run: store.directory.state.startEpoch, by: self };
  }

  async #requestVotes(
    clusterConfig: ClusterConfig,
    request: VoteRequest,
    deadline: Instant,
  ): Promise<Votes> {
    const { layout, voters = new Map<NodeId, string>() } = clusterConfig;
    // A sole member always has a vote, even with a data directory that `voters` does not list.
    const requested =
      layout.members.length === 1 ? layout.members.map(({ id }) => id) : [...voters.keys()];
    return this.#queryMembers(requested, clusterConfig, { request, deadline });
  }

  /** Sends the request, and polls until enough voters have granted it, all members have responded, or time is up. */
  async #queryMembers(
    members: readonly NodeId[],
    clusterConfig: ClusterConfig,
    { request, deadline }: { readonly request: VoteRequest; readonly deadline: Instant },
  ): Promise<Votes> {
    const { clock } = this.#modules;
    const responses = new Map<NodeId, ConfigVote>();
    const failures = new Map<NodeId, string>();
    // `take` announces a decision. Each further member that confirms it is one whose lease need not be waited out.
    const stragglerMs = request.ask === "take" ? STRAGGLER_MS_MAX : 0;
    let waitUntil = deadline;
    const requests = members.map(async (member) => {
      const vote = await this.#voteOf(member, request, deadline);
      if (typeof vote === "string") failures.set(member, vote);
      else responses.set(member, vote);
    });
    const all = Promise.all(requests).then(() => "all" as const);
    for (;;) {
      const end = await Promise.race([all, sleep(clock, POLL_MS)]);
      const votes = tally(clusterConfig, responses, failures);
      const isEnough = votes.granted >= votes.needed;
      // The stragglers' time starts when the votes are first enough.
      if (isEnough && waitUntil === deadline)
        waitUntil = Math.min(deadline, clock.now() + stragglerMs);
      if (end === "all" || clock.now() >= waitUntil) return votes;
    }
  }

  /** @returns the member's vote, or the reason why there is none */
  async #voteOf(
    member: NodeId,
    request: VoteRequest,
    deadline: Instant,
  ): Promise<ConfigVote | string> {
    const { ballots, client, self } = this.#modules;
    try {
      if (member === self) return await ballots.respond(request);
      const response = await client.vote(member, request, deadline);
      return response.kind === "ok" ? response.value : reasonText(response.reason);
    } catch (error) {
      return voteErrorText(error);
    }
  }
}

/** Of the proposals that the promising voters have accepted, the one with the highest ballot. */
function latestAccepted({ responses }: Votes): AcceptedConfig | undefined {
  const votes = [...responses.values()];
  const proposals = votes.flatMap((vote) => (vote.granted ? (vote.accepted ?? []) : []));
  let latest: AcceptedConfig | undefined;
  for (const proposal of proposals)
    if (latest === undefined || isHigherBallot(proposal.ballot, latest.ballot)) latest = proposal;
  return latest;
}

function tally(
  clusterConfig: ClusterConfig,
  responses: ReadonlyMap<NodeId, ConfigVote>,
  failures: ReadonlyMap<NodeId, string>,
): Votes {
  const { voters = new Map<NodeId, string>() } = clusterConfig;
  const grants = [...responses].filter(
    ([id, vote]) => vote.granted && isVoter(clusterConfig, id, vote),
  );
  const reasons = [...failures].map(([id, why]) => `${id} ${why}`);
  return {
    responses,
    granted: grants.length,
    needed: votesNeeded(voters, lostVoterCount(voters, responses)),
    failures: reasons.length === 0 ? "" : ` (${reasons.join(", ")})`,
  };
}

/**
 * @returns an expected error as the text that follows a member's name.
 * @throws any other error, which is a bug
 */
function voteErrorText(error: unknown): string {
  if (error instanceof KvError || error instanceof StorageError)
    return `could not vote: ${error.message}`;
  throw error;
}

function failureOf({ mayBeDecided, failures }: Attempt): KvError {
  return new KvError(mayBeDecided ? "change-unknown" : "members-missing", failures);
}

/**
 * The number of voters that responded with a different data directory than the one registered for their vote. Those
 * votes can never be cast again, so `votesNeeded` lowers the quorum. With 4 voters and 1 lost, 2 of the other 3 are
 * enough, because they intersect every earlier majority.
 *
 * A new directory that `claims` the vote is not lost. It votes without the old one's promises, a risk that the operator
 * took with `--accept-data-loss`.
 */
function lostVoterCount(
  voters: ReadonlyMap<NodeId, string>,
  responses: ReadonlyMap<NodeId, ConfigVote>,
): number {
  return [...voters].filter(([id, directory]) => {
    const reported = responses.get(id);
    return reported !== undefined && reported.directory !== directory && !reported.claims;
  }).length;
}
