import process from "node:process";
import type { Membership } from "../responses/routing.ts";
import { ChoiceWait } from "./choice-wait.ts";
import {
  agree,
  clusterOf,
  isOfOtherCluster,
  isSignOfLife,
  queryCluster,
  votesFor,
  winnerOf,
  type Report,
} from "./cluster-reports.ts";
import { Discovery } from "./discovery.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { RefreshSchedule } from "./refresh-schedule.ts";
import { SeedVotes } from "./seed-votes.ts";

/** The first calls' wait for silent seeds: at most, as a share of a timeout, and once a cluster has responded. */
const WAIT = { msMax: 1_000, share: 1 / 4, graceMs: 250 };
/** How long all nodes must be silent before the client follows a seed to another cluster: they may be restarting. */
const ABSENCE_MS = 10_000;

/**
 *     without discoverNodes:  unchecked (one seed)      choosing ──▶ voting
 *
 *     with discoverNodes:     choosing ──▶ searching ──▶ following ◀──▶ absent
 *                                 │            ▲             ▲             │
 *                                 │            └─────────────│─ replaced ──┘
 *                                 └──────────────────────────┘
 *
 * `outnumbered` may come between `choosing` and the next state. A cluster that was chosen while most seeds were down is
 * also replaced as soon as they respond as another.
 */
type State =
  /** The only seed gets all calls, whatever its cluster, because it may be moved to another site on purpose. */
  | { readonly name: "unchecked" }
  /** Calls wait for the first votes of several seeds. */
  | { readonly name: "choosing" }
  /** Calls go only to the silent seeds, which outnumber the members of the cluster that has responded. */
  | { readonly name: "outnumbered"; readonly since: number }
  /** Calls go to the cluster that most seeds vote for, or to all seeds if there is none. Each new vote may change it. */
  | { readonly name: "voting"; readonly cluster: string | undefined }
  /** Calls go to all seeds, until a refresh finds a cluster there. */
  | { readonly name: "searching" }
  /** Calls go to the cluster's members, whatever becomes of the seeds. */
  | { readonly name: "following"; readonly cluster: string }
  /** Likewise, but no refresh has reached a node of the cluster since then, so it may have been replaced. */
  | { readonly name: "absent"; readonly cluster: string; readonly since: number };

/**
 * Keeps a client to one cluster: chooses it, and leaves out the seeds of others. Each request names that cluster, so a
 * node of another one rejects the request instead of applying it. Calls drive all queries.
 */
export class ClusterChoice {
  readonly #endpoints: EndpointSet;
  readonly #now: () => number;
  readonly #votes: SeedVotes;
  readonly #firstCalls = new ChoiceWait(() => this.#applyVotes());
  /** Present with the option `discoverNodes`. */
  readonly #discovery: Discovery | undefined;
  /** Present with it, once the first choice is made. */
  #refreshes: RefreshSchedule | undefined;
  #state: State;
  /** The cluster to which most seeds have belonged at some time. */
  #confirmedCluster: string | undefined;
  /** A call has failed before the members were known. */
  #awaitsMembers = false;
  /** Those of the last refresh, which are not reported again while they last. */
  #problems: readonly string[] = [];

  constructor(
    { discoverNodes }: { readonly discoverNodes: boolean },
    { endpoints, now }: { readonly endpoints: EndpointSet; readonly now: () => number },
  ) {
    this.#endpoints = endpoints;
    this.#now = now;
    this.#votes = new SeedVotes(endpoints, () => this.#countVotes());
    this.#discovery = discoverNodes ? new Discovery(endpoints) : undefined;
    this.#state = { name: endpoints.seeds.length === 1 ? "unchecked" : "choosing" };
    if (this.isMade && this.#discovery) this.#startDiscovery(this.#discovery, undefined);
  }

  /** Whether calls may be sent. Until then, they must `wait`. */
  get isMade(): boolean {
    return this.#state.name !== "choosing";
  }

  /** Resolves when the first choice is made, or the signal aborts. */
  async wait(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    if (signal?.aborted === true) return;
    this.poll();
    this.#firstCalls.limit(Math.min(WAIT.msMax, WAIT.share * timeoutMs));
    await this.#firstCalls.join(signal);
  }

  /** Starts the queries that are due. Call it before each request. */
  poll(): void {
    if (this.#state.name === "outnumbered") this.#applyVotes();
    if (this.#refreshes !== undefined) this.#refreshes.poll();
    else if (this.#state.name !== "unchecked") this.#votes.poll();
  }

  /** A node has rejected a request because it belongs to another cluster. */
  refused(): void {
    if (this.#state.name === "voting") this.#votes.doubtAll();
  }

  /** A request has reached no node of the cluster, so the members may have changed. */
  missed(): void {
    this.#awaitsMembers = this.#discovery?.knowsMembers === false;
    this.#refreshes?.refreshSoon();
  }

  /** A node has responded. If the cluster has just come up, this may be the program's last call for a long time. */
  reached(): void {
    if (!this.#awaitsMembers) return;
    this.#awaitsMembers = false;
    this.#refreshes?.refreshNow();
  }

  /** A request that names the cluster has been served. */
  served(): void {
    if (this.#state.name === "absent") this.#follow(this.#state.cluster);
    this.reached();
  }

  get #cluster(): string | undefined {
    return "cluster" in this.#state ? this.#state.cluster : undefined;
  }

  #countVotes(): void {
    const isOpen = this.#state.name === "voting" || this.#state.name === "outnumbered";
    if (isOpen && !this.#endpoints.isClosed) this.#applyVotes();
    if (this.#state.name !== "choosing") return;
    const { all, isQuerying, hasConfirmed } = this.#votes;
    const winner = winnerOf(all);
    const hasMajority = winner && 2 * votesFor(winner, all) > this.#endpoints.seeds.length;
    if (hasMajority === true || !isQuerying) this.#applyVotes();
    // A stray node is usually a cluster of one, so its response does not shorten the wait.
    else if (winner ? winner.members.length > 1 : hasConfirmed)
      this.#firstCalls.limit(WAIT.graceMs);
  }

  #applyVotes(): void {
    const votes = this.#votes.all;
    const winner = winnerOf(votes, this.#cluster);
    // The seeds may be both sites of a mirror, where a write finds the source by trying them all.
    const areSites = winner?.hasMirrors && votes.some((it) => it.hasMirrors && !agree(it, winner));
    const chosen = areSites ? undefined : winner;
    if (winner !== undefined && this.#isOutnumbered(winner)) this.#awaitSilentSeeds(winner);
    else if (this.#discovery === undefined) {
      this.#state = { name: "voting", cluster: chosen && clusterOf(chosen) };
      this.#endpoints.pin(chosen?.identity);
      this.#endpoints.use(this.#endpoints.seeds.filter((seed) => this.#admit(seed, chosen)));
    } else {
      this.#startDiscovery(this.#discovery, chosen?.identity);
      this.#confirm(votes);
      this.#endpoints.use(this.#endpoints.seeds);
      this.poll();
    }
    this.#firstCalls.end();
  }

  /** Whether a stray node may be about to get the first calls, because the seeds' own cluster is frozen. */
  #isOutnumbered(winner: Membership): boolean {
    const state = this.#state;
    const canWait =
      state.name === "choosing" ||
      (state.name === "outnumbered" && this.#now() - state.since < ABSENCE_MS);
    const size = Math.max(winner.members.length, votesFor(winner, this.#votes.all));
    return canWait && this.#votes.silent.length > size;
  }

  #awaitSilentSeeds(winner: Membership): void {
    const { silent } = this.#votes;
    this.#endpoints.use(silent);
    if (this.#state.name === "outnumbered") return;
    this.#state = { name: "outnumbered", since: this.#now() };
    const urls = silent.map(({ url }) => url).join(", ");
    const warning = `${urls} do not respond, and cluster ${clusterOf(winner)} has too few members to include them, so it gets no calls for up to ${ABSENCE_MS / 1_000} s; remove endpoints that no longer exist`;
    process.emitWarning(warning, { code: "QUORATE_OTHER_CLUSTER" });
  }

  /** A seed that is left out is queried until it returns to the cluster. */
  #admit(seed: Endpoint, chosen: Membership | undefined): boolean {
    const vote = this.#votes.of(seed);
    if (vote === undefined || chosen === undefined || agree(vote, chosen)) return true;
    this.#votes.doubt(seed);
    if (seed.isInUse && vote.identity && chosen.identity) {
      const warning = `${seed.url} last responded as cluster ${vote.identity}; calls go only to cluster ${chosen.identity}`;
      process.emitWarning(warning, { code: "QUORATE_OTHER_CLUSTER" });
    }
    return false;
  }

  #startDiscovery(discovery: Discovery, cluster: string | undefined): void {
    this.#refreshes = new RefreshSchedule(() => this.#refresh(discovery), this.#now);
    this.#follow(cluster);
  }

  #follow(cluster: string | undefined): void {
    this.#state = cluster === undefined ? { name: "searching" } : { name: "following", cluster };
    this.#endpoints.pin(cluster);
  }

  /** Never rejects. @returns whether all seeds belong to the cluster, and `Discovery` has found all its members */
  async #refresh(discovery: Discovery): Promise<boolean> {
    if (this.#endpoints.isClosed) return true;
    const problems: string[] = [];
    const reports = await this.#review(discovery, problems);
    const cluster = this.#cluster;
    const foreign = reports.filter((it) => isOfOtherCluster(it, cluster)).map((it) => it.endpoint);
    const seeds = this.#endpoints.seeds.filter((seed) => !foreign.includes(seed));
    for (const { url } of this.#endpoints.seeds.filter((seed) => foreign.includes(seed)))
      problems.push(`${url} is no node of cluster ${cluster}, and gets no calls`);
    this.#endpoints.use([...seeds, ...discovery.found]);
    const hasAllMembers = await discovery.update(reports, { cluster, problems });
    // While there was no other endpoint, the foreign seeds have got the calls.
    this.#endpoints.use([...seeds, ...discovery.found]);
    if (!this.#endpoints.isClosed) this.#warn(problems);
    return hasAllMembers && foreign.length === 0;
  }

  /** Queries all endpoints, and changes the state as their reports demand. */
  async #review(discovery: Discovery, problems: string[]): Promise<readonly Report[]> {
    const endpoints = this.#endpoints;
    const queryAll = (): Promise<readonly Report[]> =>
      Promise.all(
        [...endpoints.seeds, ...discovery.found].map((it) => queryCluster(it, endpoints)),
      );
    let reports = await queryAll();
    this.#noteAbsence(reports);
    const outvoting = this.#outvotingSeeds(reports);
    if (outvoting.length > 0 || this.#isReplaced(reports)) {
      const why =
        outvoting.length > 0
          ? `most seeds are not nodes of cluster ${this.#cluster}`
          : `no node of cluster ${this.#cluster} responds`;
      problems.push(`${why}; starting again from the seeds`);
      endpoints.use(outvoting);
      this.#follow(undefined);
      discovery.clear();
      reports = await queryAll();
    }
    // A cluster that was known by its name may have got its identity since.
    const known = this.#cluster;
    const votes = reports
      .flatMap(({ status }) => status ?? [])
      .filter(({ clusterId }) => known === undefined || clusterId === known);
    const winner = votes.some((vote) => clusterOf(vote) === known) ? undefined : winnerOf(votes);
    if (winner !== undefined) this.#follow(clusterOf(winner));
    this.#confirm(reports.slice(0, endpoints.seeds.length).flatMap(({ status }) => status ?? []));
    return reports;
  }

  #confirm(seedVotes: readonly Membership[]): void {
    const ours = seedVotes.filter((vote) => clusterOf(vote) === this.#cluster);
    if (2 * ours.length > this.#endpoints.seeds.length) this.#confirmedCluster = this.#cluster;
  }

  /** The seeds of other clusters, if they are the majority and the chosen cluster never was. */
  #outvotingSeeds(reports: readonly Report[]): readonly Endpoint[] {
    const { seeds } = this.#endpoints;
    if (this.#cluster === this.#confirmedCluster) return [];
    const foreign = seeds.filter(
      (_, at) => reports[at] && isOfOtherCluster(reports[at], this.#cluster),
    );
    return 2 * foreign.length > seeds.length ? foreign : [];
  }

  #noteAbsence(reports: readonly Report[]): void {
    const cluster = this.#cluster;
    if (cluster === undefined) return;
    if (reports.some((report) => isSignOfLife(report, cluster))) this.#follow(cluster);
    else if (this.#state.name === "following")
      this.#state = { name: "absent", cluster, since: this.#now() };
  }

  /** Whether another cluster has taken the absent one's place, for example one that was restored from its backup. */
  #isReplaced(reports: readonly Report[]): boolean {
    if (this.#state.name !== "absent") return false;
    const { cluster, since } = this.#state;
    if (reports.every((report) => isOfOtherCluster(report, cluster))) return true;
    // The seed may also be a proxy, which does not say what is behind it.
    const { seeds } = this.#endpoints;
    const successors = reports
      .slice(0, seeds.length)
      .filter((report) => report.error !== undefined || isOfOtherCluster(report, cluster));
    return 2 * successors.length > seeds.length && this.#now() - since >= ABSENCE_MS;
  }

  #warn(problems: readonly string[]): void {
    for (const problem of problems.filter((each) => !this.#problems.includes(each)))
      process.emitWarning(`discoverNodes: ${problem}`, { code: "QUORATE_DISCOVERY" });
    this.#problems = problems;
  }
}
