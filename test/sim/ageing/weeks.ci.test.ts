// The total of the stored bytes and the memory level off only after months: see year.slow.test.ts.
import { test } from "vitest";
import { expectLatestValues, expectLevel, liveOneDay, openCluster, type Sample } from "./days.ts";

const DAYS = 42;
const LEVEL_FROM_DAY = 21;

test("after six weeks of daily crashes, expiries and deletes, the records have grown neither in number nor in size", async () => {
  const cluster = await openCluster();
  const samples: Sample[] = [];
  for (let day = 0; day < DAYS; day++) samples.push(await liveOneDay(cluster, day));

  expectLevel(samples, LEVEL_FROM_DAY, ["records", "largestRecordBytes"]);
  await expectLatestValues(cluster, DAYS);
});
