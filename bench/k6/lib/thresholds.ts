interface Thresholds {
  [metric: string]: string[];
}

/** The thresholds of every script; `more` adds to them. */
export function thresholds(more: Thresholds = {}): Thresholds {
  const always: Thresholds = {
    checks: ["rate>0.999"],
    iterations: ["count>0"],
    iterations_ok: ["rate==1"],
    kv_unavailable: ["rate<0.001"],
  };
  return Object.assign(always, more);
}
