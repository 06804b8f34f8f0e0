// What `kv test run` and `npm run jepsen` have in common.
import { expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { FaultScheduler } from "../../../../src/test-bench/nemesis/scheduler.ts";
import { CHECKOUT_FAULTS, TEST_FAULTS } from "../../../../src/test-bench/nemesis/test-faults.ts";
import { watchWorkers } from "../../../../src/test-bench/nemesis/workers.ts";
import { FAULTS } from "../../../jepsen-like/nemesis/faults.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

test("both commands know the same faults, and kv test run has all that need no privileges", () => {
  const privileged = [...FAULTS.values()]
    .filter(({ needs }) => needs.some((need) => need !== "links" && need !== "proxies"))
    .map(({ name }) => name);
  expect(new Set(CHECKOUT_FAULTS.keys())).toEqual(new Set(privileged));
  expect(new Set([...TEST_FAULTS.keys(), ...privileged])).toEqual(new Set(FAULTS.keys()));
});

test("when time is up, the scheduler injects the faults that it never reached, and retries skipped ones", async () => {
  const begun: string[] = [];
  const faults = Object.entries({ kill: 0, wipe: 1, never: Infinity }).map(([name, skips]) => ({
    name,
    begin() {
      const isSkipped = begun.filter((it) => it === name).length < skips;
      begun.push(name);
      return { what: "", isSkipped };
    },
  }));
  const timing = { pauseMsMax: 1e6, faultMsMin: 1, faultMsMax: 1, pairShare: 0 };
  const modules = { rng: new SeededRng(1), recorder: { now: () => 0 }, folder: temporaryFolder() };
  await new FaultScheduler({ ...timing, faults, end: async () => {} }, modules).finish();
  expect(begun).toEqual(["kill", "wipe", "never", "wipe", "never", "never"]);
});

type Pids = Record<string, number[] | undefined>;

test.each<[string, Pids, Pids, boolean | undefined]>([
  ["a worker was replaced", { n1: [1, 2] }, { n1: [2, 3] }, true],
  ["all workers remain", { n1: [1, 2] }, { n1: [1, 2] }, false],
  ["a node stopped reporting", { n1: [1], n2: [2] }, { n1: [1] }, false],
  ["no node has workers", { n1: undefined }, { n1: undefined }, false],
  ["the workers were still starting", { n1: [] }, { n1: [2] }, undefined],
  ["no node reported", {}, { n1: [2] }, undefined],
])("whether kill-worker was seen to hit if %s", async (_, before, after, expected) => {
  const reports = [before, after];
  const isVisible = await watchWorkers({
    workers: async () => new Map(Object.entries(reports.shift() ?? {})),
  });
  expect(await isVisible?.()).toBe(expected);
});
