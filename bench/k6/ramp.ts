/**
 * Ramps up to ten times the rate, to show where latency starts to rise and that responses stay
 * correct.
 */
import type { Options } from "k6/options";
import { rampingArrivals } from "./lib/arrivals.ts";
import { iteration } from "./lib/iteration.ts";
import { mixedRequest, randomKey } from "./lib/mixed-request.ts";
import { RATE, seconds } from "./lib/settings.ts";
import { thresholds } from "./lib/thresholds.ts";

export const options: Options = {
  scenarios: {
    ramp: rampingArrivals(RATE, [
      { target: RATE, duration: seconds(0.2) },
      { target: RATE * 10, duration: seconds(0.8) },
    ]),
  },
  // Above its capacity a node sheds load with 429, which is a valid response but counts as
  // unavailable.
  thresholds: thresholds({ checks: ["rate>0.95"], kv_unavailable: ["rate<0.05"] }),
};

export default function ramp(): Promise<void> {
  return iteration(() => mixedRequest(randomKey()));
}
