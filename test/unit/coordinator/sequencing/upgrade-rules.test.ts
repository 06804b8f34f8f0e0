import { expect, test } from "vitest";
import {
  sequencerWatermark,
  windowLimitsOf,
} from "../../../../src/coordinator/sequencing/upgrade-rules.ts";
import { NO_TIMESTAMP, timestampOfMs } from "../../../../src/core/hlc.ts";

const GC = { highestWatermark: timestampOfMs(100), agedUpTo: timestampOfMs(200) };

function finalisedAt(release: string) {
  return { finalisation: { release, identity: "0123456789abcdef" } };
}

test("a sequencer ignores the GC watermark while a member may still run release 0.5.0", () => {
  expect(sequencerWatermark(finalisedAt("0.5.0"), GC)).toBe(NO_TIMESTAMP);
  expect(sequencerWatermark(finalisedAt("0.6.0"), GC)).toBe(GC.highestWatermark);
});

test("a counter relies on no write history while a member may still run release 0.7.0", () => {
  const limits = { entriesMax: 4, agedUpTo: GC.agedUpTo };
  expect(windowLimitsOf(finalisedAt("0.7.0"), GC, 4)).toEqual({ ...limits, hasHistory: false });
  expect(windowLimitsOf(finalisedAt("0.8.0"), GC, 4)).toEqual({ ...limits, hasHistory: true });
});
