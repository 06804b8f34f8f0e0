import { queryObjects } from "node:v8";
import { expect, test } from "vitest";
import { Round } from "../../../../src/coordinator/engine/round.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { put, transact } from "./support.ts";

const CLIENTS = 24;
/** The numbers of finished transactions at which the rounds in memory are counted. */
const [EARLY, LATE] = [100, 600];

test("transactions that share messages do not keep the finished ones in memory", async () => {
  const cluster = await VirtualCluster.open({ bucket: { mode: "strong" } });
  const node = cluster.node(1);
  const counts: number[] = [];
  let finished = 0;
  const client = async (_: unknown, nth: number): Promise<void> => {
    // Clients that are out of step share each phase with different ones.
    for (let turn = 0; finished < LATE; turn++) {
      await sleep(node.clock, (nth * turn) % 7);
      const puts = ["a", "b", "c"].map((key) => put(`${nth}/${turn % 5}/${key}`, "v"));
      await transact(node, puts);
      finished += 1;
      if (finished === EARLY || finished === LATE)
        counts.push(queryObjects(Round, { format: "count" }));
    }
  };
  await cluster.run(Promise.all(Array.from({ length: CLIENTS }, client)));
  const [early = NaN, late = NaN] = counts;
  // Each transaction has at least 14 rounds.
  expect(late - early).toBeLessThan(LATE - EARLY);
});
