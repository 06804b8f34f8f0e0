import type { Clock, Instant } from "../../../ports/clock.ts";
import type { RequestTally, Traffic } from "../../../ports/debug.ts";
import type { JobModules } from "../../background/job-record.ts";
import { Worker } from "../../background/worker.ts";
import { BOUNDS_MS, difference, type RequestCounts } from "./request-counts.ts";

const INTERVAL_MS = 10_000;
const SAMPLES_MAX = 30;

interface TrafficLogModules extends JobModules {
  /** Its `now` must include time during which the machine is suspended. */
  readonly clock: Clock;
  readonly requests: Pick<RequestCounts, "total">;
}

/** Records request counts for each of the most recent intervals. */
export class TrafficLog extends Worker {
  readonly #modules: TrafficLogModules;
  #samples: readonly RequestTally[] = [];
  /** What had been counted when the newest sample ended. */
  #counted: RequestTally;
  #endedAt: Instant;

  constructor(modules: TrafficLogModules) {
    super(modules, { name: "traffic-log", run: () => this.#sample(), firstMs: 0 });
    this.#modules = modules;
    this.#counted = modules.requests.total;
    this.#endedAt = modules.clock.now();
  }

  get recent(): Traffic {
    // The timer may be late, as after a suspension.
    this.#catchUp();
    const { clock } = this.#modules;
    return {
      intervalMs: INTERVAL_MS,
      endedAtMs: Math.round(clock.wallMs() - (clock.now() - this.#endedAt)),
      boundsMs: BOUNDS_MS,
      samples: this.#samples,
    };
  }

  /** @returns the rest of the current interval */
  async #sample(): Promise<number> {
    this.#catchUp();
    return this.#endedAt + INTERVAL_MS - this.clock.now();
  }

  #catchUp(): void {
    const { clock, requests } = this.#modules;
    const ended = Math.floor((clock.now() - this.#endedAt) / INTERVAL_MS);
    if (ended < 1) return;
    const { total } = requests;
    // A paused process serves no requests, so all new counts belong to the first elapsed interval.
    const newest = [difference(total, this.#counted)];
    // The other intervals are empty. After more than `SAMPLES_MAX` intervals, the first is too old to be shown, so the
    // limit is one higher: `slice` then drops it.
    while (newest.length < Math.min(ended, SAMPLES_MAX + 1)) newest.push(difference(total, total));
    this.#samples = [...this.#samples, ...newest].slice(-SAMPLES_MAX);
    this.#counted = total;
    this.#endedAt += ended * INTERVAL_MS;
  }
}
