import { reasonText } from "../../core/response.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { changedConfig, type ConfigChange } from "../../core/layout/config-change.ts";
import { clusterConfigJson } from "../../core/layout/config-json.ts";
import { isVoter, votesNeeded } from "../../core/layout/voters.ts";
import { readClusterConfig } from "../../core/messages/cluster-config.ts";
import {
  isLater,
  type AcceptedConfig,
  type ConfigBallot,
  type ConfigVote,
  type VoteRequest,
} from "../../core/messages/config-vote.ts";
import { sleep, type Clock, type Instant } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import { StorageError } from "../../ports/storage.ts";
import { LEASE_EXPIRY_MS } from "../membership/config-lease.ts";
import type { ConfigurationPropagation } from "../membership/configuration-propagation.ts";
import type { Membership } from "../membership/membership.ts";
import type { Store } from "../store/store.ts";
import type { Ballots } from "./ballots.ts";
import type { ConfigClient } from "./config-client.ts";
import type { ConfigManager } from "./config-manager.ts";

/** The pause before a retry, after this proposer was preempted or too few voters responded. */
const PAUSE_MS = 100;
/** How long to retry without a majority before rejecting a change that no voter was asked to accept yet. */
const MISSING_MS_MAX = 3_000;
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
  readonly membership: Pick<Membership, "responseOf" | "isAtLeast"> & {
    readonly propagation: Pick<ConfigurationPropagation, "checkInEffect" | "recordInEffect">;
  };
  readonly rng: Rng;
  readonly store: Pick<Store, "directory">;
}

/** The members' responses to one request. */
interface Votes {
  readonly responses: ReadonlyMap<NodeId, ConfigVote>;
  /** How many voters granted the request. */
  readonly granted: number;
  readonly needed: number;
  /** Why the other members failed. */
  readonly failures: string;
}

/**
 * The Paxos proposer for cluster configurations; any member can run it. The voters of each configuration decide the
 * next one (see `Ballots`). A change returns once the new configuration is in effect, which means that no node can
 * still coordinate with the previous one. No further change starts until then, so active nodes are never more than one
 * version apart.
 */
export class MajorityChanges {
  readonly #modules: MajorityChangesModules;
  #round = 0;
  /** The newest version that is known to be in effect. */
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
    const attempt = {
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
      const next =
        accepted === undefined
          ? changedConfig(base, change, this.#unreachable(base))
          : readClusterConfig(accepted.document, base.layout);
      if (next === base) return base;
      attempt.mayBeDecided ||= accepted === undefined;
      if (!(await this.#decide(base, next, { ballot, attempt }))) continue;
      const responses = await this.#distribute(base, next, attempt.deadline);
      if (accepted !== undefined) continue;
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
    if (!(await this.#isMet(votes, base, attempt))) return undefined;
    const accepted = [...votes.responses.values()]
      .flatMap((vote) => (vote.granted ? (vote.accepted ?? []) : []))
      .reduce<AcceptedConfig | undefined>(
        (a, b) => (a === undefined || isLater(b.ballot, a.ballot) ? b : a),
        undefined,
      );
    return { ballot, accepted };
  }

  async #decide(
    base: ClusterConfig,
    next: ClusterConfig,
    { ballot, attempt }: { readonly ballot: ConfigBallot; readonly attempt: Attempt },
  ): Promise<boolean> {
    const clusterConfig = clusterConfigJson(next);
    const request = {
      ask: "accept",
      version: next.version,
      ballot,
      document: clusterConfig,
    } as const;
    const votes = await this.#requestVotes(base, request, attempt.deadline);
    return this.#isMet(votes, base, attempt);
  }

  /** Whether enough voters granted the request. If not, adopts a newer configuration from them, or backs off. */
  async #isMet(votes: Votes, base: ClusterConfig, attempt: Attempt): Promise<boolean> {
    const { clock, configManager, rng } = this.#modules;
    const decided = [...votes.responses.values()]
      .filter(({ version }) => version > base.version)
      .toSorted((a, b) => b.version - a.version)[0]?.decided;
    if (decided !== undefined) {
      try {
        await configManager.adopt(readClusterConfig(decided, base.layout));
      } catch (error) {
        attempt.failures = notStored(error);
        throw failureOf(attempt);
      }
      return false;
    }
    if (votes.granted >= votes.needed) return true;
    attempt.failures = `the change got ${votes.granted} of the ${votes.needed} votes that it needs${votes.failures}`;
    for (const { promised } of votes.responses.values()) {
      if (promised !== undefined) this.#round = Math.max(this.#round, promised.round);
    }
    const { begun, deadline, mayBeDecided } = attempt;
    const until = mayBeDecided ? deadline : Math.min(deadline, begun + MISSING_MS_MAX);
    if (clock.now() >= until) throw failureOf(attempt);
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
    // The configuration is decided, whether or not this node can store it.
    await this.#modules.configManager.adopt(next).catch(notStored);
    const members = [...base.layout.members, ...next.layout.members].map(({ id }) => id);
    const { responses } = await this.#queryMembers([...new Set(members)], next, {
      request,
      deadline,
    });
    return new Map([...responses].filter(([, { version }]) => version >= next.version));
  }

  /**
   * Waits until no node can coordinate with an earlier configuration.
   *
   * @param responses the responses of the members that stored it, which say how long ago each last renewed an earlier lease
   */
  async #untilInEffect(
    clusterConfig: ClusterConfig,
    attempt: Attempt,
    responses: ReadonlyMap<NodeId, ConfigVote> = new Map(),
  ): Promise<void> {
    const { clock, configManager, membership } = this.#modules;
    const leasesExpireAt = clock.now() + this.#leaseExpiryMs(clusterConfig, responses);
    while (this.#versionInEffect < clusterConfig.version) {
      // A later version is decided only after this one is in effect. If its disk failed, this node has an earlier one.
      const ahead = configManager.current.version - clusterConfig.version;
      if (
        ahead > 0 ||
        (ahead === 0 && membership.propagation.checkInEffect()) ||
        clock.now() >= leasesExpireAt
      ) {
        this.#versionInEffect = clusterConfig.version;
        membership.propagation.recordInEffect(clusterConfig.version);
      } else if (clock.now() >= attempt.deadline) {
        attempt.failures = this.#leaseWait(clusterConfig, attempt);
        throw failureOf(attempt);
      } else await sleep(clock, POLL_MS);
    }
  }

  /** Says whose configuration lease a stored change is waiting for. */
  #leaseWait({ layout, version, votedSince }: ClusterConfig, { mayBeDecided }: Attempt): string {
    const { membership, self } = this.#modules;
    const behind = layout
      .others(self)
      .filter((id) => (membership.responseOf(id)?.configVersion ?? 0) < version);
    const which = mayBeDecided
      ? "the change"
      : "the previous change (or an earlier attempt of this one)";
    const within = `within ${LEASE_EXPIRY_MS / 1_000} s`;
    const when =
      version === votedSince
        ? "only when every member has it, because it is the cluster's first finalisation"
        : `${within} if a majority of the members is up`;
    const wait =
      behind.length === 0
        ? `a coordinator-only node (a node without data) has vanished without confirming it. It takes effect ${within}, when that node's configuration lease expires`
        : `${behind.join(", ")} did not confirm it. It takes effect ${when}`;
    return `${which} is stored, but ${wait}. It is safe to repeat the command then`;
  }

  /** The time until the leases of all nodes that have not stored this configuration have expired. */
  #leaseExpiryMs(clusterConfig: ClusterConfig, responses: ReadonlyMap<NodeId, ConfigVote>): number {
    const { voters = new Map<NodeId, string>(), layout } = clusterConfig;
    const absent = layout.members.filter(({ id }) => !responses.has(id));
    const votes = [...responses].filter(([id, vote]) => isVoter(clusterConfig, id, vote));
    const areQuiet = votes.every(
      ([, { coordinatorsQuietMs }]) => coordinatorsQuietMs === undefined,
    );
    if (absent.length === 0 && areQuiet) return 0;
    if (clusterConfig.version === clusterConfig.votedSince) return Infinity;
    const needed = votesNeeded(voters, lostOf(voters, responses));
    if (votes.length < needed) return Infinity;
    // A lease needs confirmation from a majority, and every majority includes at least one of these voters.
    const leftOf = (quietOf: (vote: ConfigVote) => number): number => {
      const quiet = votes.map(([, vote]) => quietOf(vote)).toSorted((a, b) => b - a);
      return LEASE_EXPIRY_MS - (quiet[needed - 1] ?? 0);
    };
    const ofMembers = absent.map(({ id }) => leftOf(({ quietMs }) => quietMs?.[id] ?? 0));
    return Math.max(
      0,
      ...ofMembers,
      leftOf((vote) => vote.coordinatorsQuietMs ?? Infinity),
    );
  }

  #unreachable({ layout }: ClusterConfig): readonly NodeId[] {
    const { membership, self } = this.#modules;
    return layout.others(self).filter((id) => !membership.isAtLeast(id, "late"));
  }

  #nextBallot(): ConfigBallot {
    const { self, store } = this.#modules;
    this.#round += 1;
    return { round: this.#round, run: store.directory.state.startEpoch, by: self };
  }

  /** Sends the request to the voters of the configuration. */
  async #requestVotes(
    clusterConfig: ClusterConfig,
    request: VoteRequest,
    deadline: Instant,
  ): Promise<Votes> {
    const { layout, voters = new Map<NodeId, string>() } = clusterConfig;
    const requested =
      layout.members.length === 1 ? layout.members.map(({ id }) => id) : [...voters.keys()];
    return this.#queryMembers(requested, clusterConfig, { request, deadline });
  }

  async #queryMembers(
    members: readonly NodeId[],
    clusterConfig: ClusterConfig,
    { request, deadline }: { readonly request: VoteRequest; readonly deadline: Instant },
  ): Promise<Votes> {
    const { clock } = this.#modules;
    const { voters = new Map<NodeId, string>() } = clusterConfig;
    const responses = new Map<NodeId, ConfigVote>();
    const failures = new Map<NodeId, string>();
    const tally = (): Votes => {
      const isGranted = ([id, vote]: readonly [NodeId, ConfigVote]): boolean =>
        vote.granted && isVoter(clusterConfig, id, vote);
      const each = [...failures].map(([id, why]) => `${id} ${why}`);
      return {
        responses,
        granted: [...responses].filter(isGranted).length,
        needed: votesNeeded(voters, lostOf(voters, responses)),
        failures: each.length === 0 ? "" : ` (${each.join(", ")})`,
      };
    };
    const pauseMs = request.ask === "take" ? STRAGGLER_MS_MAX : 0;
    let restUntil = deadline;
    const requests = members.map(async (member) => {
      const vote = await this.#voteOf(member, request, deadline);
      if (typeof vote === "string") failures.set(member, vote);
      else responses.set(member, vote);
    });
    const all = Promise.all(requests).then(() => "all" as const);
    for (;;) {
      const end = await Promise.race([all, sleep(clock, POLL_MS)]);
      const votes = tally();
      const isEnough = votes.granted >= votes.needed;
      if (isEnough && restUntil === deadline) restUntil = Math.min(deadline, clock.now() + pauseMs);
      if (end === "all" || clock.now() >= restUntil) return votes;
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
      return notStored(error);
    }
  }
}

/** The state of one change in progress. */
interface Attempt {
  readonly begun: Instant;
  readonly deadline: Instant;
  /** Voters were asked to accept the change, so it may already be decided. */
  mayBeDecided: boolean;
  /** Why the change has not succeeded yet. */
  failures: string;
}

/**
 * @returns an expected error as the text that follows a member's name.
 * @throws any other error, which is a bug
 */
function notStored(error: unknown): string {
  if (error instanceof KvError || error instanceof StorageError)
    return `could not vote: ${error.message}`;
  throw error;
}

function failureOf({ mayBeDecided, failures }: Attempt): KvError {
  return new KvError(mayBeDecided ? "change-unknown" : "members-missing", failures);
}

/** The number of voters that responded with a different data directory than the one registered for their vote. */
function lostOf(
  voters: ReadonlyMap<NodeId, string>,
  responses: ReadonlyMap<NodeId, ConfigVote>,
): number {
  return [...voters].filter(([id, directory]) => {
    const reported = responses.get(id);
    return reported !== undefined && reported.directory !== directory && !reported.claims;
  }).length;
}
