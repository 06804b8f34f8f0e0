/**
 * Stop or partition a node while this runs. KV_URL lists all nodes or a proxy. Each failed request
 * is retried once elsewhere, and no acknowledged write may be missing from a later read.
 */
import type { Options } from "k6/options";
import { constantArrivals } from "./lib/arrivals.ts";
import { iteration } from "./lib/iteration.ts";
import { readOwnWrite } from "./lib/read-own-write.ts";
import { RATE, seconds } from "./lib/settings.ts";
import { thresholds } from "./lib/thresholds.ts";

export const options: Options = {
  scenarios: { outage: constantArrivals(Math.ceil(RATE / 2), seconds(1)) },
  thresholds: thresholds({
    kv_stale_reads: ["rate==0"],
    checks: ["rate>0.99"],
    kv_unavailable: ["rate<0.01"],
  }),
};

export default function outage(): Promise<void> {
  return iteration(readOwnWrite);
}
