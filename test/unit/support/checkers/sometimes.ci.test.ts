// `Sometimes` counts the interesting states that a series of fault tests has reached, as a measure of coverage.
import { expect, test } from "vitest";
import { Sometimes } from "../../../support/checkers/sometimes.ts";

test("the coverage counter sums events across runs, and lists the required events that never occurred", () => {
  const run = new Sometimes();
  run.note("a stale replica was seen");
  run.note("a stale replica was seen");
  // The second argument is the number of occurrences.
  run.note("a read was repaired", 0);
  const campaign = new Sometimes();
  campaign.note("a quorum was refused");
  campaign.add(run);
  expect([...campaign.counts]).toEqual([
    ["a quorum was refused", 1],
    ["a stale replica was seen", 2],
  ]);
  const required = ["a read was repaired", "a stale replica was seen"];
  expect(campaign.never(required)).toEqual(["a read was repaired"]);
});
