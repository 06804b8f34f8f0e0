import { reasonText } from "../../core/response.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { changedConfig } from "../../core/layout/config-change.ts";
import type { ConfigChange } from "../../core/layout/config-change.ts";
import { clusterConfigJson } from "../../core/layout/config-json.ts";
import { isVoter, votesNeeded } from "../../core/layout/voters.ts";
import { readClusterConfig } from "../../core/messages/cluster-config.ts";
import { isLater } from "../../core/messages/config-vote.ts";
import type {
  AcceptedConfig,
  ConfigBallot,
  ConfigVote,
  VoteRequest,
} from "../../core/messages/config-vote.ts";
import { sleep } from "../../ports/clock.ts";
import type { Clock, Instant } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import { StorageError } from "../../ports/storage.ts";
import { LEASE_EXPIRY_MS } from "../membership/config-lease.ts";
import type { ConfigurationPropagation } from "../membership/configuration-propagation.ts";
import type { Membership } from "../membership/membership.ts";
import type { Store } from "../store/store.ts";
import type { Ballots } from "./ballots.ts";
import type { ConfigClient } from "./config-client.ts";
import type { ConfigManager } from "./config-manager.ts";

/** The pause before the next attempt, when another member has outbid this one or too few have answered. */
const PAUSE_MS = 100;
/** How long a majority may be missing before a change is refused that nobody has accepted yet. */
const MISSING_MS_MAX = 3_000;
/** Whoever asked for a change hears this long before its deadline that it did not come about. */
const SPARE_MS = 200;
/** How often it is looked whether a document counts. */
const LOOK_MS = 50;
/** Once a majority goes by a new document, the others have this long to say that they do, too. */
const REST_MS = 500;

interface MajorityChangesModules {
  readonly self: NodeId;
  readonly ballots: Pick<Ballots, "answer">;
  readonly client: Pick<ConfigClient, "vote">;
  readonly clock: Clock;
  readonly documents: Pick<ConfigManager, "adopt" | "current">;
  readonly membership: Pick<Membership, "responseOf" | "isAtLeast"> & {
    readonly propagation: Pick<ConfigurationPropagation, "checkInEffect" | "recordInEffect">;
  };
  readonly rng: Rng;
  readonly store: Pick<Store, "directory">;
}

/** What the members said to one request. */
interface Votes {
  readonly told: ReadonlyMap<NodeId, ConfigVote>;
  /** So many voters did what they were asked. */
  readonly granted: number;
  readonly needed: number;
  /** Why the others did not. */
  readonly failures: string;
}

/**
 * Changes the cluster document with a majority of its voters, whichever member is asked. The voters of each document
 * decide the next one (see `Ballots`). A change is answered once the new document counts: nobody can act by the former
 * one any more. Until then no further change begins, so that members are never more than one document apart.
 */
export class MajorityChanges {
  readonly #modules: MajorityChangesModules;
  #round = 0;
  /** The newest version that is known to count. */
  #counted = 0;

  constructor(modules: MajorityChangesModules) {
    this.#modules = modules;
  }

  /**
   * To be called for one change at a time.
   *
   * @returns the document after the change
   * @throws KvError what `changedConfig` throws; `members-missing`: nothing was changed; `change-unknown`
   */
  async change(change: ConfigChange, deadline: Instant): Promise<ClusterConfig> {
    const { documents } = this.#modules;
    const attempt = {
      begun: this.#modules.clock.now(),
      deadline: deadline - SPARE_MS,
      isInDoubt: false,
      failures: "no voter was contacted",
    };
    for (;;) {
      const base = documents.current;
      await this.#untilCounted(base, attempt);
      const ground = await this.#prepare(base, attempt);
      if (ground === undefined) continue;
      const { ballot, accepted } = ground;
      const next =
        accepted === undefined
          ? changedConfig(base, change, this.#away(base))
          : readClusterConfig(accepted.document, base.layout);
      if (next === base) return base;
      attempt.isInDoubt ||= accepted === undefined;
      if (!(await this.#decide(base, next, { ballot, attempt }))) continue;
      const told = await this.#tell(base, next, attempt.deadline);
      if (accepted !== undefined) continue;
      await this.#untilCounted(next, attempt, told);
      return next;
    }
  }

  /** @returns undefined: to be tried again, by another document or with another ballot. */
  async #prepare(
    base: ClusterConfig,
    attempt: Attempt,
  ): Promise<{ ballot: ConfigBallot; accepted: AcceptedConfig | undefined } | undefined> {
    const ballot = this.#nextBallot();
    const request = { ask: "promise", version: base.version + 1, ballot } as const;
    const votes = await this.#ask(base, request, attempt.deadline);
    if (!(await this.#isMet(votes, base, attempt))) return undefined;
    const accepted = [...votes.told.values()]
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
    const document = clusterConfigJson(next);
    const request = { ask: "accept", version: next.version, ballot, document } as const;
    const votes = await this.#ask(base, request, attempt.deadline);
    return this.#isMet(votes, base, attempt);
  }

  /** Whether the voters did what they were asked. If not, takes over what they know, and pauses. */
  async #isMet(votes: Votes, base: ClusterConfig, attempt: Attempt): Promise<boolean> {
    const { clock, documents, rng } = this.#modules;
    const decided = [...votes.told.values()]
      .filter(({ version }) => version > base.version)
      .toSorted((a, b) => b.version - a.version)[0]?.decided;
    if (decided !== undefined) {
      try {
        await documents.adopt(readClusterConfig(decided, base.layout));
      } catch (error) {
        attempt.failures = notStored(error);
        throw failureOf(attempt);
      }
      return false;
    }
    if (votes.granted >= votes.needed) return true;
    attempt.failures = `the change got ${votes.granted} of the ${votes.needed} votes that it needs${votes.failures}`;
    for (const { promised } of votes.told.values()) {
      if (promised !== undefined) this.#round = Math.max(this.#round, promised.round);
    }
    const { begun, deadline, isInDoubt } = attempt;
    const until = isInDoubt ? deadline : Math.min(deadline, begun + MISSING_MS_MAX);
    if (clock.now() >= until) throw failureOf(attempt);
    await sleep(clock, PAUSE_MS * (0.5 + rng.fraction()));
    return false;
  }

  /** Has every member go by the decided document. @returns what those said that do */
  async #tell(
    base: ClusterConfig,
    next: ClusterConfig,
    deadline: Instant,
  ): Promise<ReadonlyMap<NodeId, ConfigVote>> {
    const request = { ask: "take", document: clusterConfigJson(next) } as const;
    // It was decided, whether this node's disk takes it or not.
    await this.#modules.documents.adopt(next).catch(notStored);
    const members = [...base.layout.members, ...next.layout.members].map(({ id }) => id);
    const { told } = await this.#queryMembers([...new Set(members)], next, { request, deadline });
    return new Map([...told].filter(([, { version }]) => version >= next.version));
  }

  /**
   * Waits until nobody can act by an earlier document any more.
   *
   * @param told what members said when they took the document: for how long they have told others of no earlier one
   */
  async #untilCounted(
    document: ClusterConfig,
    attempt: Attempt,
    told: ReadonlyMap<NodeId, ConfigVote> = new Map(),
  ): Promise<void> {
    const { clock, documents, membership } = this.#modules;
    const lapsesAt = clock.now() + this.#lapseMs(document, told);
    while (this.#counted < document.version) {
      // No later one is decided before this one counts. Without a disk that takes it, this node still has an earlier one.
      const ahead = documents.current.version - document.version;
      if (
        ahead > 0 ||
        (ahead === 0 && membership.propagation.checkInEffect()) ||
        clock.now() >= lapsesAt
      ) {
        this.#counted = document.version;
        membership.propagation.recordInEffect(document.version);
      } else if (clock.now() >= attempt.deadline) {
        attempt.failures = this.#leaseWait(document, attempt);
        throw failureOf(attempt);
      } else await sleep(clock, LOOK_MS);
    }
  }

  /** Says whose configuration lease a stored change is waiting for. */
  #leaseWait({ layout, version }: ClusterConfig, { isInDoubt }: Attempt): string {
    const { membership, self } = this.#modules;
    const behind = layout
      .others(self)
      .filter((id) => (membership.responseOf(id)?.documentVersion ?? 0) < version);
    const which = isInDoubt
      ? "the change"
      : "the previous change (or an earlier attempt of this one)";
    const within = `within ${LEASE_EXPIRY_MS / 1_000} s`;
    const wait =
      behind.length === 0
        ? `a coordinator-only node (a node without data) has vanished without confirming it. It takes effect ${within}, when that node's configuration lease expires`
        : `${behind.join(", ")} did not confirm it. It takes effect ${within} if a majority of the members is up`;
    return `${which} is stored, but ${wait}. It is safe to repeat the command then`;
  }

  /** How long it takes until the right to act has ended of all nodes that have not taken the document. */
  #lapseMs(document: ClusterConfig, told: ReadonlyMap<NodeId, ConfigVote>): number {
    const { voters = new Map<NodeId, string>(), layout } = document;
    const absent = layout.members.filter(({ id }) => !told.has(id));
    const votes = [...told].filter(([id, vote]) => isVoter(document, id, vote));
    const areQuiet = votes.every(
      ([, { coordinatorsQuietMs }]) => coordinatorsQuietMs === undefined,
    );
    if (absent.length === 0 && areQuiet) return 0;
    if (document.version === document.votedSince) return Infinity;
    const needed = votesNeeded(voters, lostOf(voters, told));
    if (votes.length < needed) return Infinity;
    // Whoever acts needs the word of a majority, and at least one of these votes is part of any.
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

  #away({ layout }: ClusterConfig): readonly NodeId[] {
    const { membership, self } = this.#modules;
    return layout.others(self).filter((id) => !membership.isAtLeast(id, "late"));
  }

  #nextBallot(): ConfigBallot {
    const { self, store } = this.#modules;
    this.#round += 1;
    return { round: this.#round, run: store.directory.state.startEpoch, by: self };
  }

  /** Asks the voters of the document. */
  async #ask(document: ClusterConfig, request: VoteRequest, deadline: Instant): Promise<Votes> {
    const { layout, voters = new Map<NodeId, string>() } = document;
    const asked =
      layout.members.length === 1 ? layout.members.map(({ id }) => id) : [...voters.keys()];
    return this.#queryMembers(asked, document, { request, deadline });
  }

  async #queryMembers(
    members: readonly NodeId[],
    document: ClusterConfig,
    { request, deadline }: { readonly request: VoteRequest; readonly deadline: Instant },
  ): Promise<Votes> {
    const { clock } = this.#modules;
    const { voters = new Map<NodeId, string>() } = document;
    const told = new Map<NodeId, ConfigVote>();
    const failures = new Map<NodeId, string>();
    const tally = (): Votes => {
      const isGranted = ([id, vote]: readonly [NodeId, ConfigVote]): boolean =>
        vote.granted && isVoter(document, id, vote);
      const each = [...failures].map(([id, why]) => `${id} ${why}`);
      return {
        told,
        granted: [...told].filter(isGranted).length,
        needed: votesNeeded(voters, lostOf(voters, told)),
        failures: each.length === 0 ? "" : ` (${each.join(", ")})`,
      };
    };
    const restMs = request.ask === "take" ? REST_MS : 0;
    let restUntil = deadline;
    const asks = members.map(async (member) => {
      const vote = await this.#voteOf(member, request, deadline);
      if (typeof vote === "string") failures.set(member, vote);
      else told.set(member, vote);
    });
    const all = Promise.all(asks).then(() => "all" as const);
    for (;;) {
      const end = await Promise.race([all, sleep(clock, LOOK_MS)]);
      const votes = tally();
      const isEnough = votes.granted >= votes.needed;
      if (isEnough && restUntil === deadline) restUntil = Math.min(deadline, clock.now() + restMs);
      if (end === "all" || clock.now() >= restUntil) return votes;
    }
  }

  /** @returns why there is none, as a text */
  async #voteOf(
    member: NodeId,
    request: VoteRequest,
    deadline: Instant,
  ): Promise<ConfigVote | string> {
    const { ballots, client, self } = this.#modules;
    try {
      if (member === self) return await ballots.answer(request);
      const answer = await client.vote(member, request, deadline);
      return answer.kind === "ok" ? answer.value : reasonText(answer.reason);
    } catch (error) {
      return notStored(error);
    }
  }
}

/** One change that is being made. */
interface Attempt {
  readonly begun: Instant;
  readonly deadline: Instant;
  /** Voters were asked to accept it, so it may be decided by now. */
  isInDoubt: boolean;
  /** Why it has not come about yet. */
  failures: string;
}

/** @returns what went wrong, as a text. @throws what only a bug can be */
function notStored(error: unknown): string {
  if (error instanceof KvError || error instanceof StorageError) return error.message;
  throw error;
}

function failureOf({ isInDoubt, failures }: Attempt): KvError {
  return new KvError(isInDoubt ? "change-unknown" : "members-missing", failures);
}

/** Voters that are there with another directory than the one that votes. */
function lostOf(
  voters: ReadonlyMap<NodeId, string>,
  told: ReadonlyMap<NodeId, ConfigVote>,
): number {
  return [...voters].filter(([id, directory]) => {
    const said = told.get(id);
    return said !== undefined && said.directory !== directory && !said.claims;
  }).length;
}
