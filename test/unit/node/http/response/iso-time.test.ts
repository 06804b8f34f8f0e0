import { expect, test } from "vitest";
import { isoTime } from "../../../../../src/node/http/response/iso-time.ts";

const mismatches = (times: readonly number[]): readonly number[] =>
  times.filter((ms) => isoTime(ms) !== new Date(ms).toISOString());

test("isoTime equals Date.toISOString for every day until 2500", () => {
  const times = [-1, 0.5];
  // Steps of just under a day visit every date, each at a different time of day.
  for (let ms = 0; ms < Date.UTC(2_500, 0); ms += 86_400_000 - 1_001) times.push(ms);
  expect(mismatches(times)).toEqual([]);
});

test("isoTime equals Date.toISOString at the end of February and of the year, until the last five-digit year", () => {
  const times: number[] = [];
  // Date formats years above 9999 with a sign and six digits. A sample of those is enough.
  for (let year = 2_500; year <= 99_999; year += year < 10_000 ? 1 : 397) {
    for (const ms of [Date.UTC(year, 0), Date.UTC(year, 2)]) times.push(ms - 1, ms);
  }
  expect(mismatches([...times, Date.UTC(100_000, 0) - 1])).toEqual([]);
});
