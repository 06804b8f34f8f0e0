import { expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { TIMING, type Described } from "../../../../src/test-bench/nemesis/scheduler.ts";
import { runUnderFaults, type FaultRun } from "../../../../src/test-bench/run/under-faults.ts";
import { Recorder } from "../../../../src/test-bench/workload/recorder.ts";
import type { Workload } from "../../../../src/test-bench/workload/workloads.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

/** A run whose clients do nothing. @returns its duration in seconds */
async function run(
  options: Pick<FaultRun<Described>, "healAll" | "schedule" | "seconds">,
): Promise<number> {
  const folder = temporaryFolder();
  const recorder = new Recorder(folder);
  const store = { connections: [] };
  const load = { workload: {} as Workload, clients: 0, timeoutMs: 1 };
  await runUnderFaults(
    { ...options, ...load, folder, recover: async () => undefined },
    { store, recorder, rng: new SeededRng("1") },
  );
  return recorder.now() / 1e9;
}

test("a run with a nemesis but no faults lasts its full time", async () => {
  const schedule = () => ({ ...TIMING, faults: [], end: async () => {} });
  expect(await run({ schedule, seconds: 0.2 })).toBeGreaterThan(0.19);
});

test("a fault that cannot be injected ends the run early, after healing", async () => {
  const faults = [{ name: "kill", begin: () => Promise.reject(new Error("no such process")) }];
  const schedule = () => ({ ...TIMING, pauseMsMax: 0, faults, end: async () => {} });
  let isHealed = false;
  const healAll = async (): Promise<void> => void (isHealed = true);
  await expect(run({ schedule, healAll, seconds: 3_600 })).rejects.toThrow("no such process");
  expect(isHealed).toBe(true);
});
