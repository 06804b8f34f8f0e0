import { setTimeout } from "../timer.ts";
import { distanceOf } from "./distance.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { probe } from "./exchange.ts";
import { PROBE_AGENT } from "./health-checks.ts";

/** A measurement lasts about a second, so that it outlasts a burst of load. */
const SAMPLES = 9;
const SAMPLE_INTERVAL_MS = 100;
/** A measurement is due after this long and this many requests per endpoint, by either row. */
const SCHEDULE = [
  { ms: 10_000, requests: 100 },
  { ms: 60_000, requests: 10 },
];

/**
 * Measures each endpoint's distance with `/livez`. The latency of calls would not do: it includes quorums and disks,
 * and would need calls to distant endpoints to stay current. Calls drive it, and none waits for it.
 */
export class DistanceProbes {
  readonly #endpoints: EndpointSet;
  readonly #now: () => number;
  #requests = 0;
  /** Infinity during a measurement. */
  #measuredAt = -Infinity;

  constructor(endpoints: EndpointSet, now: () => number) {
    this.#endpoints = endpoints;
    this.#now = now;
  }

  /** Starts a measurement if one is due. Call it for each routed request. */
  poll(): void {
    this.#requests += 1;
    const perEndpoint = this.#requests / this.#endpoints.all.length;
    const ageMs = this.#now() - this.#measuredAt;
    if (SCHEDULE.some(({ ms, requests }) => ageMs >= ms && perEndpoint >= requests))
      void this.#measureAll();
  }

  async #measureAll(): Promise<void> {
    this.#measuredAt = Infinity;
    this.#requests = 0;
    const { all } = this.#endpoints;
    // Simultaneous probes would queue in this process, and the last endpoint would always seem the farthest.
    const staggerMs = SAMPLE_INTERVAL_MS / all.length;
    await Promise.all(all.map((endpoint, at) => this.#measure(endpoint, at * staggerMs)));
    this.#measuredAt = this.#now();
  }

  /** An endpoint that fails keeps its last distance. */
  async #measure(endpoint: Endpoint, delayMs: number): Promise<void> {
    const headers = { ...this.#endpoints.headers, "user-agent": PROBE_AGENT };
    const samplesMs: number[] = [];
    while (samplesMs.length < SAMPLES) {
      const waitMs = samplesMs.length === 0 ? delayMs : SAMPLE_INTERVAL_MS;
      await new Promise<void>((resolve) => void setTimeout(resolve, waitMs).unref());
      if (endpoint.ejected !== undefined || this.#endpoints.isClosed) return;
      const from = this.#now();
      const response = await probe(endpoint.distancePool, "/livez", headers);
      if (response?.status !== 200) return;
      samplesMs.push(this.#now() - from);
    }
    endpoint.distance = distanceOf(samplesMs);
  }
}
