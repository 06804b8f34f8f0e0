import process from "node:process";
import { membershipIn, type Membership } from "../responses/routing.ts";
import { SignalGroups } from "../shared-signal.ts";
import { clearTimeout, now, setTimeout } from "../timer.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { probe } from "./exchange.ts";
import { PROBE_AGENT } from "./health-checks.ts";

/** The first calls' wait for silent endpoints: at most, as a share of a timeout, and once a cluster has responded. */
const WAIT = { msMax: 1_000, share: 1 / 4, graceMs: 250 };
/** The interval between queries of unconfirmed endpoints. It starts at `min`, and doubles. */
const QUERY_MS = { min: 250, max: 10_000 };

/**
 * Keeps a client with several endpoints to the cluster that most of them belong to. Each request names that cluster, so
 * a node of another one rejects it. Calls drive the queries, which end once all endpoints are confirmed.
 *
 * An endpoint keeps its vote while it is down. So a stray node does not win by outlasting the others, but a cluster
 * that is rebuilt at their addresses does.
 */
export class ClusterChoice {
  /** Whether calls may be sent. Until then, they must `wait`. */
  isMade: boolean;
  readonly #endpoints: EndpointSet;
  /** `Discovery` takes over after the first choice. */
  readonly #hasDiscovery: boolean;
  readonly #votes = new Map<Endpoint, Membership>();
  /** The endpoints that need no further query. */
  readonly #confirmed = new Set<Endpoint>();
  readonly #querying = new Set<Endpoint>();
  readonly #waiters: (() => void)[] = [];
  readonly #signals = new SignalGroups<() => void>((wake) => wake());
  #chosen: Membership | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #waitUntil = Infinity;
  #queriedAt = -Infinity;
  #intervalMs = QUERY_MS.min;

  constructor(endpoints: EndpointSet, { discoverNodes }: { readonly discoverNodes: boolean }) {
    this.#endpoints = endpoints;
    this.#hasDiscovery = discoverNodes;
    this.isMade = endpoints.seeds.length === 1;
  }

  /** Resolves when the first choice is made, or the signal aborts. */
  async wait(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    if (signal?.aborted === true) return;
    this.poll();
    this.#limitWait(Math.min(WAIT.msMax, WAIT.share * timeoutMs));
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        if (signal) this.#signals.delete(signal, wake);
        resolve();
      };
      this.#waiters.push(wake);
      if (signal) this.#signals.add(signal, wake);
    });
  }

  /** Starts the queries that are due. Call it before each request. */
  poll(): void {
    const { seeds } = this.#endpoints;
    if (this.#confirmed.size === seeds.length || this.#isOver) return;
    if (now() < this.#queriedAt + this.#intervalMs) return;
    this.#queriedAt = now();
    this.#intervalMs = Math.min(2 * this.#intervalMs, QUERY_MS.max);
    for (const seed of seeds)
      if (!this.#confirmed.has(seed) && !this.#querying.has(seed)) void this.#query(seed);
  }

  /** A node has rejected a request because it belongs to another cluster. */
  refused(): void {
    this.#confirmed.clear();
    this.#intervalMs = QUERY_MS.min;
    this.poll();
  }

  /** A sole address may be moved to another site on purpose. */
  get #isOver(): boolean {
    const { seeds, isClosed } = this.#endpoints;
    return this.isMade && (this.#hasDiscovery || seeds.length === 1 || isClosed);
  }

  async #query(seed: Endpoint): Promise<void> {
    const headers = { ...this.#endpoints.authorization, "user-agent": PROBE_AGENT };
    this.#querying.add(seed);
    const response = await probe(seed.probePool, "/v1/cluster", headers);
    this.#querying.delete(seed);
    if (this.#isOver) return;
    const vote = response && membershipIn(response);
    // A node that starts on an empty disk has yet to learn its cluster's identity.
    if (vote?.identity !== undefined || vote?.isReady === true) this.#votes.set(seed, vote);
    // A proxy does not say what is behind it.
    const isOpaque = response && !vote && response.status < 429;
    if (isOpaque) this.#votes.delete(seed);
    if (isOpaque || vote?.identity !== undefined) this.#confirmed.add(seed);
    this.#choose();
  }

  /** Of clusters with equal votes, the larger wins, then the current one, then that of the earlier endpoint. */
  #choose(): void {
    const { seeds } = this.#endpoints;
    const votes = seeds.flatMap((seed) => this.#votes.get(seed) ?? []);
    const count = (vote?: Membership): number => votes.filter((each) => agree(each, vote)).length;
    const isCurrent = (vote: Membership): number =>
      Number(this.isMade && agree(vote, this.#chosen));
    const [best] = votes.toSorted(
      (a, b) =>
        count(b) - count(a) || b.members.length - a.members.length || isCurrent(b) - isCurrent(a),
    );
    // The endpoints may be both sites of a mirror, where a write finds the source by trying them all.
    const areSites = best?.hasMirrors && votes.some((it) => it.hasMirrors && !agree(it, best));
    this.#chosen = areSites ? undefined : best;
    if (this.isMade || 2 * count(best) > seeds.length || this.#querying.size === 0) this.#apply();
    // A stray node is usually a cluster of one, so its response does not shorten the wait.
    else if (best ? best.members.length > 1 : this.#confirmed.size > 0)
      this.#limitWait(WAIT.graceMs);
  }

  #limitWait(ms: number): void {
    if (now() + ms >= this.#waitUntil) return;
    this.#waitUntil = now() + ms;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#apply(), ms);
  }

  #apply(): void {
    const [endpoints, chosen] = [this.#endpoints, this.#chosen];
    if (chosen || !this.#hasDiscovery) endpoints.pin(chosen?.identity);
    if (!this.#hasDiscovery) endpoints.use(endpoints.seeds.filter((seed) => this.#admit(seed)));
    this.isMade = true;
    clearTimeout(this.#timer);
    for (const wake of this.#waiters.splice(0)) wake();
  }

  /** An endpoint that is left out is queried until it returns to the cluster. */
  #admit(seed: Endpoint): boolean {
    const [vote, chosen] = [this.#votes.get(seed), this.#chosen];
    if (vote === undefined || chosen === undefined || agree(vote, chosen)) return true;
    this.#confirmed.delete(seed);
    if (seed.isInUse && vote.identity && chosen.identity) {
      const warning = `${seed.url} last responded as cluster ${vote.identity}; calls go only to cluster ${chosen.identity}`;
      process.emitWarning(warning, { code: "QUORATE_OTHER_CLUSTER" });
    }
    return false;
  }
}

function agree(a: Membership, b: Membership | undefined): boolean {
  return a.clusterId === b?.clusterId && a.identity === b.identity;
}
