import { expect, test } from "vitest";
import { momentOf, timestampOfMoment } from "../../../../src/core/key-history/moment.ts";
import { msOfTimestamp, timestampOfMs } from "../../../../src/core/hlc.ts";
import type { WriteId } from "../../../../src/core/ids.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";

const NOW = Date.parse("2027-01-10T14:30:00Z");
const ETAG = etagOf({ timestamp: timestampOfMs(NOW - 5), writeId: "w" as WriteId });

test.each([
  ["2027-01-10T14:29:59.999Z", 1],
  ["2027-01-10 15:29+01:00", 60_000],
  ["2027-01-10T15:29:00 01:00", 60_000],
  ["2027-01-10T09:29:59.123456789-05:00", 877],
  ["10m ago", 600_000],
  ["1h30m ago", 5_400_000],
  ["2 days ago", 172_800_000],
  ["0.5s ago", 500],
  [ETAG, 5],
  [ETAG.replaceAll('"', ""), 5],
])("%s is %i ms before now", (text, ageMs) => {
  const moment = momentOf(text);
  expect(moment && NOW - msOfTimestamp(timestampOfMoment(moment, NOW))).toBe(ageMs);
});

test.each([
  "",
  " ago",
  "10m",
  "10 ago",
  "10M ago",
  "1 month ago",
  "10ms ago",
  "-5m ago",
  "2027-01",
  "2027-01-10",
  "2027-01-10T14:30:00",
  "01-10-2027 14:30:00 +0",
  "2027-02-30T00:00Z",
  "2027-13-01T00:00Z",
  "1799591400",
])("'%s' is refused, because its meaning would be a guess", (text) => {
  expect(momentOf(text)).toBeUndefined();
});

test("a time includes every timestamp of its millisecond", () => {
  expect(timestampOfMoment({ kind: "time", ms: NOW }, NOW)).toBe(timestampOfMs(NOW + 1) - 1);
});
