import { membershipIn, type Membership } from "../responses/routing.ts";
import { now } from "../timer.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { probe } from "./exchange.ts";
import { PROBE_AGENT } from "./health-checks.ts";

/** The interval between queries of unconfirmed seeds. It starts at `min`, and doubles. */
const QUERY_MS = { min: 250, max: 10_000 };
/** A query that fails sooner was refused: no node runs there. One that takes longer may have found a frozen node. */
const SILENCE_MS = 1_000;

/**
 * The cluster that each configured endpoint last said it belongs to. The queries end once all are confirmed.
 *
 * A seed keeps its vote while it is down. So a stray node does not win by outlasting the others, but a cluster that is
 * rebuilt at their addresses does.
 */
export class SeedVotes {
  readonly #endpoints: EndpointSet;
  readonly #onQueried: () => void;
  readonly #votes = new Map<Endpoint, Membership>();
  /** The seeds that need no further query. */
  readonly #confirmed = new Set<Endpoint>();
  readonly #querying = new Set<Endpoint>();
  /** The seeds whose latest query was refused, or has got a response. */
  readonly #settled = new Set<Endpoint>();
  #queriedAt = -Infinity;
  #intervalMs = QUERY_MS.min;

  constructor(endpoints: EndpointSet, onQueried: () => void) {
    this.#endpoints = endpoints;
    this.#onQueried = onQueried;
  }

  /** In the order of the seeds. */
  get all(): readonly Membership[] {
    return this.#endpoints.seeds.flatMap((seed) => this.#votes.get(seed) ?? []);
  }

  /** The seeds without a vote that may have a running node. */
  get silent(): readonly Endpoint[] {
    return this.#endpoints.seeds.filter((it) => !this.#votes.has(it) && !this.#settled.has(it));
  }

  get isQuerying(): boolean {
    return this.#querying.size > 0;
  }

  get hasConfirmed(): boolean {
    return this.#confirmed.size > 0;
  }

  of(seed: Endpoint): Membership | undefined {
    return this.#votes.get(seed);
  }

  /** Starts the queries that are due. */
  poll(): void {
    const { seeds, isClosed } = this.#endpoints;
    if (this.#confirmed.size === seeds.length || isClosed) return;
    if (now() < this.#queriedAt + this.#intervalMs) return;
    this.#queriedAt = now();
    this.#intervalMs = Math.min(2 * this.#intervalMs, QUERY_MS.max);
    for (const seed of seeds)
      if (!this.#confirmed.has(seed) && !this.#querying.has(seed)) void this.#query(seed);
  }

  /** Includes the seed in the next queries. */
  doubt(seed: Endpoint): void {
    this.#confirmed.delete(seed);
  }

  /** Queries all seeds again, as soon as the shortest interval allows. */
  doubtAll(): void {
    this.#confirmed.clear();
    this.#intervalMs = QUERY_MS.min;
    this.poll();
  }

  async #query(seed: Endpoint): Promise<void> {
    const headers = { ...this.#endpoints.authorization, "user-agent": PROBE_AGENT };
    this.#querying.add(seed);
    const sentAt = now();
    const response = await probe(seed.probePool, "/v1/cluster", headers);
    this.#querying.delete(seed);
    if (response === undefined && now() - sentAt >= SILENCE_MS) this.#settled.delete(seed);
    else this.#settled.add(seed);
    const vote = response && membershipIn(response);
    // A node that starts on an empty disk has yet to learn its cluster's identity.
    if (vote?.identity !== undefined || vote?.isReady === true) this.#votes.set(seed, vote);
    // A proxy does not say what is behind it.
    const isOpaque = response && !vote && response.status < 429;
    if (isOpaque) this.#votes.delete(seed);
    if (isOpaque || vote?.identity !== undefined) this.#confirmed.add(seed);
    this.#onQueried();
  }
}
