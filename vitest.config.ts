import { availableParallelism } from "node:os";
import { defineConfig } from "vitest/config";
import { BaseSequencer } from "vitest/node";
import type { TestSpecification } from "vitest/node";

/** All of them: by default vitest leaves one idle. */
const CORES = availableParallelism();
/** Tests that measure how many requests a cluster serves, or how soon it does. A second cluster beside theirs would be measured, too. */
const ALONE = [
  "test/e2e/members-under-load.test.ts",
  "test/e2e/upgrade.test.ts",
  "test/jepsen-like/pause-and-kill.test.ts",
  "test/jepsen-like/cuts.test.ts",
  "test/jepsen-like/upgrade.test.ts",
];

/** This file is short, but its faults take minutes. */
const LONGEST = "test/jepsen-like/smoke.test.ts";

/**
 * Starts the longest file first. On a fresh machine vitest starts with the largest files, and in the
 * end one core would be idle while the other runs the longest.
 */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const isLongest = ({ moduleId }: TestSpecification): boolean => moduleId.endsWith(LONGEST);
    return [...sorted.filter(isLongest), ...sorted.filter((file) => !isLongest(file))];
  }
}

/** What `npm test` plays of the simulator, and which real processes it starts: some of every kind, within a minute. */
const FIRST_SIM = ["test/sim/first/*.test.ts"];
const FIRST_E2E = [
  "test/e2e/kv/kv.test.ts",
  "test/e2e/released.test.ts",
  "test/jepsen-like/one-fault.test.ts",
];

const SIM = {
  maxWorkers: CORES,
  // How many processes a file starts at once.
  maxConcurrency: 2,
  testTimeout: 1_800_000,
};

/** For tests that start real processes. */
const E2E = {
  // A run that cannot be repeated must show its values in full. Projects do not inherit this.
  chaiConfig: { truncateThreshold: 0 },
  globalSetup: ["test/support/processes/leftovers.ts"],
  testTimeout: 300_000,
  hookTimeout: 120_000,
};

/**
 * unit and conformance run in every `npm run verify`; sim runs whole clusters on virtual time; e2e starts
 * real processes, two files at a time, which keeps two cores busy; e2e-alone does so one file at a time.
 * `npm test` runs unit, conformance and what ends in -first, `npm run test:all` everything.
 */
export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        test: {
          name: "unit",
          include: ["test/unit/**/*.test.ts"],
          // These tests use pure functions and fakes of their own, so all files can share modules that are loaded once.
          isolate: false,
          setupFiles: ["test/support/seed.ts"],
          maxWorkers: CORES,
          // Some tests run whole clusters on virtual time, which takes seconds on a busy machine.
          testTimeout: 30_000,
        },
      },
      {
        test: {
          name: "conformance",
          include: ["test/conformance/**/*.test.ts"],
          setupFiles: ["test/support/seed.ts"],
          maxWorkers: CORES,
          testTimeout: 20_000,
        },
      },
      {
        test: { ...SIM, name: "sim-first", include: FIRST_SIM },
      },
      {
        test: {
          ...SIM,
          name: "sim",
          include: ["test/sim/**/*.test.ts"],
          exclude: FIRST_SIM,
        },
      },
      {
        test: {
          ...E2E,
          name: "e2e-first",
          include: FIRST_E2E,
          maxWorkers: 2,
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...E2E,
          name: "e2e",
          include: ["test/e2e/**/*.test.ts", "test/jepsen-like/**/*.test.ts"],
          exclude: [...ALONE, ...FIRST_E2E],
          maxWorkers: 2,
          sequence: { groupOrder: 1 },
        },
      },
      {
        test: {
          ...E2E,
          name: "e2e-alone",
          include: ALONE,
          fileParallelism: false,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
});
