import { expect, test } from "vitest";
import { msOfTimestamp } from "../../../../src/core/hlc.ts";
import { GcWatermark } from "../../../../src/node/store/gc-watermark.ts";
import { TombstoneGc } from "../../../../src/node/tombstone-gc/tombstone-gc.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

test("the write fence passes a reading of a clock that was set back only once it is old", async () => {
  const time = new VirtualTime({ drain });
  const clock = time.clock();
  const gc = new TombstoneGc(
    { forgetAfterMs: 1_000 },
    {
      clock,
      commits: { flush: () => Promise.resolve() },
      floor: await GcWatermark.open(await new MemoryDisk().open()),
      peers: () => [],
      isSteady: () => true,
      isInSync: () => true,
      generation: () => "",
      isFullyInSync: () => true,
      isFinal: () => true,
      put: () => Promise.resolve(),
      telemetry: new RecordingTelemetry(),
    },
  );
  const fenceMsAfter = async (ms: number): Promise<number> => {
    await time.advance(ms);
    return msOfTimestamp(await gc.begin());
  };
  await gc.begin();
  clock.wallOffsetMs = -3_600_000;
  await fenceMsAfter(500);
  const setBackMs = clock.wallMs();
  clock.wallOffsetMs = 0;
  // The first reading is old now, but what was written under the second is only 500 ms old.
  expect(await fenceMsAfter(500)).toBe(setBackMs);
  const correctedMs = clock.wallMs();
  expect(await fenceMsAfter(1_000)).toBe(correctedMs);
});
