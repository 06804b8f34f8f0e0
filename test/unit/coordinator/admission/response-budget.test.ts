// `ResponseBudget` limits concurrent batch reads by their expected response size, which it estimates
// from recently observed values.

import { expect, test } from "vitest";
import { ResponseBudget } from "../../../../src/coordinator/admission/response-budget.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

// The budget is 32 MiB, and one batch reserves at most 8 MiB of it.
test.each([
  [1024 * 1024, 4],
  [1_000, 32],
])(
  "of 32 batches that each read 100 values of %i bytes, the response byte budget admits %i at a time",
  async (bytes, expectedPeak) => {
    const time = new VirtualTime({ drain });
    const clock = time.clock();
    const telemetry = new RecordingTelemetry();
    const budget = new ResponseBudget({ clock, telemetry });
    for (let read = 0; read < 100; read++) budget.observe(bytes);
    let [running, peak] = [0, 0];
    const batch = async () => {
      using _response = await budget.acquire(100, { until: 30_000 });
      running += 1;
      peak = Math.max(peak, running);
      await sleep(clock, 100);
      running -= 1;
    };
    await time.settled(Promise.all(Array.from({ length: 32 }, batch)));
    expect(peak).toBe(expectedPeak);
  },
);
