/**
 * `k6/metrics` and k6's built-in metrics. All samples are kept, because a run of the shim takes
 * only seconds.
 */
import { currentTags } from "./vu.ts";

export type Tags = Readonly<Record<string, string>>;
type Kind = "counter" | "rate" | "trend";

interface Measured {
  readonly value: number;
  readonly tags: Tags;
}

const SAMPLES_MAX = 5_000_000;
let samples = 0;

export class Metric {
  static readonly all = new Map<string, Metric>();
  readonly kind: Kind;
  readonly measured: Measured[] = [];

  constructor(name: string, kind: Kind) {
    this.kind = kind;
    Metric.all.set(name, this);
  }

  add(value: number | boolean, tags: Tags = {}): void {
    samples += 1;
    if (samples > SAMPLES_MAX) throw new Error("the shim is for short runs: take k6");
    this.measured.push({ value: Number(value), tags: { ...currentTags(), ...tags } });
  }
}

export class Counter extends Metric {
  constructor(name: string) {
    super(name, "counter");
  }
}

export class Rate extends Metric {
  constructor(name: string) {
    super(name, "rate");
  }
}

export class Trend extends Metric {
  constructor(name: string) {
    super(name, "trend");
  }
}

export const builtIn = {
  checks: new Rate("checks"),
  iterations: new Counter("iterations"),
  droppedIterations: new Counter("dropped_iterations"),
  requests: new Counter("http_reqs"),
  requestFailed: new Rate("http_req_failed"),
  requestDuration: new Trend("http_req_duration"),
};
