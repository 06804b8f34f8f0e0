/** A few sequential requests that check that the cluster is up and keeps what it acknowledges. */
import type { Options } from "k6/options";
import { iteration } from "./lib/iteration.ts";
import { readOwnWrite } from "./lib/read-own-write.ts";
import { thresholds } from "./lib/thresholds.ts";

export const options: Options = {
  scenarios: { smoke: { executor: "shared-iterations", vus: 2, iterations: 20 } },
  thresholds: thresholds({ kv_stale_reads: ["rate==0"], checks: ["rate==1"] }),
};

export default function smoke(): Promise<void> {
  return iteration(readOwnWrite);
}
