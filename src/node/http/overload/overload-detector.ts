import type { Instant } from "../../../ports/clock.ts";

const SAMPLE_MS = 200;
/** Callers that start together, or that a stall has held up, add to the backlog in fewer samples than this. */
const SAMPLES_MIN = 5;
/** The node falls behind in a sample if its excess of requests is above this share of those that it has finished. */
const EXCESS_SHARE = 0.1;
/** A queue with a shorter delay is no backlog. */
export const STANDING_MS = 50;
/** The delay at which a growing backlog is overload. */
const OVERLOAD_DELAY_MS = 1_000;
/** The same if the requests may be one burst: no caller comes back for more, or all have connected at once. */
const BURST_DELAY_MS = 5_000;
/** When a member leaves or returns, the cluster is slow while its code or caches are cold. That counts as a burst too. */
const SETTLING_MS = 10_000;
/**
 * A caller opens a connection for each request that finds none free. Thousands of those keep both sides too busy to
 * recover, so a flood of them is judged sooner than the delay could show it.
 */
const FLOOD = { connectionsMin: 600, withinMs: 950, stepsMin: 6 };
/** Soon after the last refusal, a smaller flood suffices, because the surge may only have eased. */
const RELAPSE = { connectionsMin: 64, withinMs: 7_000, stepsMin: 3 };
/**
 * Callers that all connect at once leave the kernel's queue over seconds, and so look like a surge. But nearly all of
 * them have waited there, whereas the connections of a moderate surge mostly find that queue empty.
 */
const CROWD_BACKLOGGED_SHARE = 0.9;
/** The overload is over after this long without a refusal. */
const CALM_MS = 2_000;
/**
 * Refused callers that come back look like a surge, and could keep a node overloaded for ever. So it stops refusing for
 * a trial, at intervals that double. If callers then open more connections, their number is not fixed.
 */
const TRIAL = { afterMs: 15_000, afterMsMax: 240_000, forMs: 5_000, connectionsMax: 32 };
/**
 * How long an overloaded node lets requests wait. This grows while few are refused, as at the end of a surge, when a
 * longer queue may hold them all.
 */
const WAIT_MS = { min: 100, max: 600, step: 100 };
const MILD_REFUSED_SHARE = 0.2;
/** A process whose pauses follow each other for longer than this is not frozen, but short of CPU time. */
const PAUSES_MS_MAX = 6_000;

/** The connections that the process has accepted so far. */
export interface Accepts {
  readonly all: number;
  /** Those that may have waited: in the kernel, because their turn could accept no more, or for their worker. */
  readonly backlogged: number;
}

/** The state of the process at an update. */
interface Reading {
  readonly at: Instant;
  readonly connections: number;
  readonly accepts: Accepts;
  /** How many members this process can reach. */
  readonly members: number;
  /** What has piled up while the process was frozen is still arriving. */
  readonly isAfterPause: boolean;
  /** How long the oldest queued request or connection has waited. */
  readonly delayMs: number;
}

type RequestEvent = "finished" | "abandoned" | "refused";

/**
 * Tells overload from a backlog that limits itself.
 *
 * A fixed number of callers that wait for their responses cannot overload a node, however long they queue: a refusal
 * would only fail a request that was going to succeed. Callers that arrive at a fixed rate can. Their sign is a backlog
 * that keeps reaching new heights, or that only their giving up keeps from growing.
 */
export class OverloadDetector {
  #isOverloaded = false;
  #waitMs = WAIT_MS.min;
  /** The last sign of a surge, other than a refusal. */
  #provenAt: Instant = -Infinity;
  #trial: (Reading & { readonly afterMs: number }) | undefined;
  #confirmedAt: Instant = -Infinity;
  #sampledAt: Instant = -Infinity;
  #samplesBehind = 0;
  /** When callers were last seen to come back on their connections. */
  #returnedAt: Instant = -Infinity;
  #settledAt: Instant = -Infinity;
  /** The requests and new connections in this process, queued or running. */
  #present = 0;
  /** The most that were present since the backlog began. */
  #record = 0;
  /** The first and the last reading of the current series of pauses. */
  #pauses = { from: -Infinity, to: -Infinity };
  #sample = emptySample();
  #readings: readonly Reading[] = [];

  get isOverloaded(): boolean {
    return this.#isOverloaded;
  }

  get waitMs(): number {
    return this.#waitMs;
  }

  get present(): number {
    return this.#present;
  }

  arrived({ reusesConnection }: { readonly reusesConnection: boolean }): void {
    if (reusesConnection) this.#sample.returned += 1;
    this.#present += 1;
    if (this.#present <= this.#record) return;
    this.#record = this.#present;
    this.#sample.growth += 1;
  }

  left(): void {
    this.#present -= 1;
  }

  count(event: RequestEvent): void {
    this.#sample[event] += 1;
  }

  update(reading: Reading): void {
    const { at: now } = reading;
    if (reading.members !== (this.#readings.at(-1)?.members ?? 0))
      this.#settledAt = now + SETTLING_MS;
    // After a stall none is recent. The index -1 then keeps the last one, so that a crowd is still recognised.
    const recent = this.#readings.findIndex(({ at }) => now - at <= FLOOD.withinMs);
    this.#readings = [...this.#readings.slice(recent), reading];
    const isBehind = now - this.#sampledAt >= SAMPLE_MS && this.#endSample(reading);
    const isRelapse = !this.#isOverloaded && now - this.#confirmedAt < RELAPSE.withinMs;
    const isFlooded =
      isFlood(this.#readings, isRelapse ? RELAPSE : FLOOD) && !this.#mayBeBurst(now);
    if (!this.#isCatchingUp(reading) && (isBehind || isFlooded || this.#failsTrial(reading))) {
      this.#confirmedAt = now;
      this.#provenAt = now;
    } else if (this.#isOverloaded && now - this.#provenAt >= this.#trialAfterMs(now)) {
      this.#trial = { ...reading, afterMs: this.#trialAfterMs(now) };
      this.#confirmedAt = -Infinity;
    }
    this.#isOverloaded = now - this.#confirmedAt < CALM_MS;
  }

  #isCatchingUp({ at, isAfterPause }: Reading): boolean {
    const from = at - this.#pauses.to < PAUSES_MS_MAX ? this.#pauses.from : at;
    this.#pauses = { from, to: isAfterPause ? at : -Infinity };
    return isAfterPause && at - from < PAUSES_MS_MAX;
  }

  #failsTrial({ at, connections }: Reading): boolean {
    const trial = this.#trial;
    if (trial === undefined || at - trial.at > TRIAL.forMs) return false;
    return connections > trial.connections + TRIAL.connectionsMax;
  }

  #trialAfterMs(now: Instant): number {
    const trial = this.#trial;
    const isRecent = trial !== undefined && now - trial.at < 3 * trial.afterMs;
    return isRecent ? Math.min(TRIAL.afterMsMax, 2 * trial.afterMs) : TRIAL.afterMs;
  }

  /** @returns whether the node has been falling behind for too long */
  #endSample({ at: now, delayMs }: Reading): boolean {
    const { abandoned, finished, growth, refused, returned } = this.#sample;
    const tolerated = finished * EXCESS_SHARE;
    const isGivenUp = abandoned > tolerated;
    this.#sample = emptySample();
    this.#sampledAt = now;
    if (this.#isOverloaded && refused > 0) this.#confirmedAt = now;
    if (returned > tolerated) this.#returnedAt = now;
    const stepMs = refused < finished * MILD_REFUSED_SHARE ? WAIT_MS.step : -WAIT_MS.step / 2;
    const waitMs = Math.max(WAIT_MS.min, Math.min(WAIT_MS.max, this.#waitMs + stepMs));
    this.#waitMs = this.#isOverloaded && !isGivenUp ? waitMs : WAIT_MS.min;
    if (delayMs < STANDING_MS) {
      this.#record = this.#present;
      this.#samplesBehind = 0;
      return false;
    }
    const step = growth + abandoned > tolerated ? 1 : -1;
    this.#samplesBehind = Math.min(SAMPLES_MIN, Math.max(0, this.#samplesBehind + step));
    const delayMsMax = this.#mayBeBurst(now) ? BURST_DELAY_MS : OVERLOAD_DELAY_MS;
    return this.#samplesBehind === SAMPLES_MIN && (isGivenUp || delayMs >= delayMsMax);
  }

  #mayBeBurst(now: Instant): boolean {
    if (now < this.#settledAt) return true;
    return now - this.#returnedAt > OVERLOAD_DELAY_MS || isCrowd(this.#readings);
  }
}

function isCrowd(readings: readonly Reading[]): boolean {
  const added = (count: keyof Accepts): number =>
    (readings.at(-1)?.accepts[count] ?? 0) - (readings[0]?.accepts[count] ?? 0);
  return added("backlogged") > CROWD_BACKLOGGED_SHARE * added("all");
}

function isFlood(
  readings: readonly Reading[],
  { connectionsMin, stepsMin }: typeof FLOOD,
): boolean {
  const [first, ...steps] = readings.slice(
    readings.findLastIndex(
      (one, at) => one.connections <= (readings[at - 1]?.connections ?? Infinity),
    ),
  );
  const added = (steps.at(-1)?.connections ?? 0) - (first?.connections ?? 0);
  const hasQueued = steps.some(({ delayMs }) => delayMs >= STANDING_MS);
  return added >= connectionsMin && steps.length >= stepsMin && hasQueued;
}

function emptySample(): Record<RequestEvent | "growth" | "returned", number> {
  return { growth: 0, refused: 0, returned: 0, finished: 0, abandoned: 0 };
}
