import process from "node:process";
import { startFlood } from "../../../src/test-bench/nemesis/flood.ts";
import { idsOf } from "../../../src/test-bench/nemesis/local-faults.ts";
import type { Fault } from "./fault.ts";

/** Not the workload's bucket, whose subscriber would have to copy the flood. */
export const FLOOD_BUCKET = "jepsen-flood";

export const OVERLOAD: Fault = {
  name: "overload",
  doc: "all nodes get more batches of writes than they can serve",
  needs: [],
  begin({ nodes }) {
    const urls = nodes.map(({ url }) => url);
    const stop = startFlood(urls, FLOOD_BUCKET);
    return { what: `flood: ${idsOf(nodes)}`, end: () => void process.stdout.write(`${stop()}\n`) };
  },
};
