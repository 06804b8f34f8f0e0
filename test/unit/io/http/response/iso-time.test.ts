import { expect, test } from "vitest";
import { isoTime } from "../../../../../src/node/io/http/response/iso-time.ts";

test("isoTime equals Date.toISOString for every day until 2500, and for five-digit years", () => {
  const times = [-1, 0.5, Date.UTC(10_000, 0) - 1, Date.UTC(10_000, 0)];
  // Steps of just under a day visit every date, each at a different time of day.
  for (let ms = 0; ms < Date.UTC(2_500, 0); ms += 86_400_000 - 1_001) times.push(ms);
  expect(times.filter((ms) => isoTime(ms) !== new Date(ms).toISOString())).toEqual([]);
});
