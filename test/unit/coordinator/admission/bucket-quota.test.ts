// Writes wait for the first measurement of a bucket's size. If it never completes, only a small
// allowance of the quota can be reserved.

import { expect, test } from "vitest";
import { BucketQuota } from "../../../../src/coordinator/admission/bucket-quota.ts";
import { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";

test.each([
  { countedAfterMs: 500, verdicts: ["full", "full"] },
  { countedAfterMs: Infinity, verdicts: ["reserved", "timed-out"] },
])(
  "if measuring a bucket at its quota takes $countedAfterMs ms, the quota check returns $verdicts for two waiting writes",
  async ({ countedAfterMs, verdicts }) => {
    const cluster = VirtualCluster.stopped();
    const clock = cluster.time.clock();
    const startedAt = clock.now();
    const measure = async () => {
      const isComplete = clock.now() - startedAt >= countedAfterMs;
      return { bytes: isComplete ? 100 : undefined, isComplete };
    };
    const quota = new BucketQuota({ clock, measure });
    const waits = verdicts.map(() => quota.wait(10, { quotaBytes: 100, until: startedAt + 2_000 }));
    expect(await cluster.run(Promise.all(waits))).toEqual(verdicts);
  },
);
