// Writes wait for the first measurement of a bucket's size. If it never completes, only a small
// allowance of the quota can be reserved.

import { expect, test } from "vitest";
import { BucketQuota } from "../../../../src/coordinator/admission/bucket-quota.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

test.each([
  { result: "both fail once it is known", countedAfterMs: 500, verdicts: ["full", "full"] },
  {
    result: "one passes if it stays unknown",
    countedAfterMs: Infinity,
    verdicts: ["reserved", "timed-out"],
  },
])(
  "of two writes that wait for a full bucket's size to be measured, $result",
  async ({ countedAfterMs, verdicts }) => {
    const cluster = VirtualCluster.stopped();
    const clock = cluster.time.clock();
    const startedAt = clock.now();
    const measure = async () => {
      const isComplete = clock.now() - startedAt >= countedAfterMs;
      return { bytes: isComplete ? 100 : undefined, isComplete };
    };
    const quota = new BucketQuota(1, { clock, measure });
    // The allowance is 1/16 of the quota, so the first write of 10 bytes uses it up.
    const waits = verdicts.map(() => quota.wait(10, { quotaBytes: 100, until: startedAt + 2_000 }));
    expect(await cluster.run(Promise.all(waits))).toEqual(verdicts);
  },
);

test("each of a node's five processes admits a fifth of its allowance", async () => {
  const cluster = VirtualCluster.stopped();
  const clock = cluster.time.clock();
  const measure = async () => ({ bytes: 0, isComplete: true });
  const quota = new BucketQuota(5, { clock, measure });
  await cluster.run(quota.wait(60, { quotaBytes: 8_000, until: clock.now() + 2_000 }));
  expect([quota.enter(40, 8_000), quota.enter(1, 8_000)]).toEqual([true, false]);
});
