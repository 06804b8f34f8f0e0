import { METRICS } from "../../src/ports/metrics.ts";
import type { Metrics, Telemetry } from "../../src/ports/telemetry.ts";

/** Discards all telemetry, so that a benchmark does not measure its own bookkeeping. */
export function silentTelemetry(): Telemetry {
  const nothing = (): void => {};
  const instrument = { add: nothing, set: nothing, observe: nothing };
  const families = Object.keys(METRICS).map((name) => [name, { with: () => instrument }]);
  return {
    log: { error: nothing, warn: nothing, info: nothing, debug: nothing },
    // The entries are METRICS', one by one, and each instrument is all three kinds at once.
    metrics: Object.fromEntries(families) as Metrics,
  };
}
