import type { HttpResponse } from "../responses/response.ts";
import { clearTimeout, now, setImmediate, setTimeout } from "../timer.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { probe } from "./exchange.ts";

/** Silence is counted in ticks and not on the clock, so that a stall of this process counts as one tick. */
const TICK_MS = 50;
/** The silence before the probes: a minimum, and a multiple of the endpoint's latency. */
const SUSPECT = { msMin: 100, latencies: 2 };
/** The silence after a witness has responded. A probe on a new TLS connection takes up to four round trips. */
const GRACE = { msMin: 150, latencies: 2, roundTrips: 4 };
/** On a slow link (5 Mbit/s), a probe queues behind the request bodies. */
const UPLOAD = { bytesPerMs: 625, msMax: 2_000 };
const WITNESSES_MAX = 2;
/** The supplied proxies do not serve `/readyz`, but forward this to a node. It needs no permission. */
const PROXIED_PATH = "/v1/errors/internal";
/** Lets operators filter the probes out of an access log. */
export const PROBE_AGENT = "quorate-probe";

/** An endpoint's current period without a response to any call. */
interface Silence {
  ms: number;
  isProbing: boolean;
  /** The values of `ms` at which the endpoint is probed, and at which it is ejected. */
  probeAt: number;
  ejectAt: number;
}

/**
 * Ejects an endpoint that has gone silent, and readmits failed ones by probes.
 *
 *     a response is due ── SUSPECT ──▶ probe it and the witnesses ──▶ a witness responds ── GRACE ──▶ eject
 *
 * Any response from the endpoint ends this. A node with slow calls still responds to the probe, and if all nodes or the
 * client's network are slow, so are the witnesses (other endpoints). Slowness therefore costs probes, but no attempts.
 * A node that responds, but reports that it hears no majority, is ejected without the grace period.
 * Calls drive the checks, so an idle client has no timer.
 */
export class HealthChecks {
  readonly #endpoints: EndpointSet;
  readonly #silences = new Map<Endpoint, Silence>();
  readonly #readmitting = new Set<Endpoint>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(endpoints: EndpointSet) {
    this.#endpoints = endpoints;
  }

  /** Call it with each attempt. A sole endpoint gets all calls anyway, so it is never probed. */
  poll(): void {
    const { all } = this.#endpoints;
    if (all.length === 1) return;
    this.#scheduleTick();
    for (const endpoint of all) {
      if (this.#endpoints.isProbeDue(endpoint) && !this.#readmitting.has(endpoint))
        void this.#readmit(endpoint);
    }
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  #scheduleTick(): void {
    if (this.#timer !== undefined || this.#endpoints.isClosed) return;
    // Node.js reads the responses that have arrived before it runs immediates.
    this.#timer = setTimeout(() => setImmediate(() => this.#tick()), TICK_MS).unref();
  }

  #tick(): void {
    this.#timer = undefined;
    const busy = this.#endpoints.all.filter(({ activity }) => activity.due > 0);
    for (const endpoint of this.#silences.keys()) {
      if (endpoint.activity.wasHeard || !busy.includes(endpoint)) this.#silences.delete(endpoint);
    }
    for (const endpoint of busy) this.#countSilence(endpoint);
    if (busy.length > 0) this.#scheduleTick();
  }

  #countSilence(endpoint: Endpoint): void {
    const { activity } = endpoint;
    const silence = this.#silences.get(endpoint);
    if (silence === undefined) {
      const probeAt = Math.max(SUSPECT.msMin, SUSPECT.latencies * activity.latencyMs);
      this.#silences.set(endpoint, { ms: 0, isProbing: false, probeAt, ejectAt: Infinity });
      activity.wasHeard = false;
      return;
    }
    silence.ms += TICK_MS;
    if (silence.ms >= silence.ejectAt) {
      silence.ejectAt = Infinity;
      this.#eject(endpoint);
    } else if (silence.ms >= silence.probeAt && !silence.isProbing) {
      void this.#compare(endpoint, silence);
    }
  }

  async #compare(suspect: Endpoint, silence: Silence): Promise<void> {
    const { activity } = suspect;
    const from = now();
    const bytes = activity.pending.reduce((sum, attempt) => sum + attempt.bytes, 0);
    const uploadMs = Math.min(bytes / UPLOAD.bytesPerMs, UPLOAD.msMax);
    let verdict: "silent" | "isolated" | "alive" = "silent";
    let hasServingWitness = false;
    const decide = (): void => {
      if (verdict !== "silent") silence.ejectAt = Infinity;
      if (verdict !== "isolated" || !hasServingWitness) return;
      if (suspect.ejected !== "silent") this.#eject(suspect);
    };
    const probeSuspect = async (): Promise<void> => {
      // Any status will do. A proxy responds with 404, and fails over between its nodes itself.
      const response = await this.#probe(suspect, "/livez");
      if (response !== undefined) verdict = isIsolated(response) ? "isolated" : "alive";
      decide();
    };
    const probeWitness = async (witness: Endpoint): Promise<void> => {
      if (!isServing(await this.#probe(witness, "/livez"))) return;
      // If all links between the nodes stall, so do the witness's calls.
      hasServingWitness ||= this.#silentMs(witness) < silence.ms / 2;
      const expectedMs = Math.max(
        GRACE.latencies * activity.latencyMs,
        GRACE.roundTrips * (now() - from),
      );
      const graceMs = Math.max(GRACE.msMin, expectedMs + uploadMs);
      silence.ejectAt = Math.min(silence.ejectAt, silence.ms + graceMs);
      decide();
    };
    silence.isProbing = true;
    await Promise.all([probeSuspect(), ...this.#witnessesFor(suspect).map(probeWitness)]);
    silence.isProbing = false;
    silence.probeAt = silence.ms + SUSPECT.msMin;
  }

  #silentMs(endpoint: Endpoint): number {
    return this.#silences.get(endpoint)?.ms ?? 0;
  }

  #witnessesFor(suspect: Endpoint): readonly Endpoint[] {
    // Neighbours in the list may share a zone, so those with no unanswered requests come first.
    return this.#endpoints.all
      .filter((other) => other !== suspect && other.ejected === undefined)
      .toSorted((a, b) => this.#silentMs(a) - this.#silentMs(b))
      .slice(0, WITNESSES_MAX);
  }

  /** At most half of the endpoints are ejected as silent, or their load could overwhelm the rest. */
  #eject(endpoint: Endpoint): void {
    const { all } = this.#endpoints;
    const silent = all.filter((each) => each === endpoint || each.ejected === "silent");
    if (2 * silent.length > all.length) return;
    this.#endpoints.wentSilent(endpoint);
    for (const attempt of endpoint.activity.pending) attempt.failOver();
  }

  /** Not `/livez`, to which a node also responds while it is starting, draining or partitioned. */
  async #readmit(endpoint: Endpoint): Promise<void> {
    this.#readmitting.add(endpoint);
    let response = await this.#probe(endpoint, "/readyz");
    if (isServing(response) && response?.status !== 200)
      response = await this.#probe(endpoint, PROXIED_PATH);
    this.#readmitting.delete(endpoint);
    this.#endpoints.probed(endpoint, { isReady: isServing(response) });
  }

  #probe({ probePool }: Endpoint, path: string): Promise<HttpResponse | undefined> {
    return probe(probePool, path, { ...this.#endpoints.headers, "user-agent": PROBE_AGENT });
  }
}

/** A gateway may deny every path but those of keys, so a 4xx must not keep an endpoint out. */
function isServing(response: HttpResponse | undefined): boolean {
  return (
    response !== undefined &&
    response.status < 500 &&
    response.status !== 429 &&
    !isIsolated(response)
  );
}

function isIsolated({ headers }: HttpResponse): boolean {
  return headers.get("quorate-peers") === "silent";
}
