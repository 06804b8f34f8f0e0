// test/times.json has the seconds that each test file took when it was last recorded. It shows where a tier's time goes.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import process from "node:process";
import type { Plugin } from "vitest/config";
import { BaseSequencer, type Reporter, type TestModule, type TestSpecification } from "vitest/node";
import { PROJECT } from "./project.ts";

const TIMES = join(PROJECT, "test/times.json");

function readTimes(): Map<string, number> {
  return new Map(Object.entries(JSON.parse(readFileSync(TIMES, "utf8")) as Record<string, number>));
}

/** Runs new files first and then the longest, so that no core is left alone with a long file at the end. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const times = readTimes();
    const secondsOf = ({ moduleId }: TestSpecification): number =>
      times.get(relative(PROJECT, moduleId)) ?? Number.MAX_VALUE;
    // Vitest reuses a worker only for consecutive files of one project.
    return files.toSorted(
      (a, b) => a.project.name.localeCompare(b.project.name) || secondsOf(b) - secondsOf(a),
    );
  }
}

/** With RECORD_TIMES=true, updates the times of the files that passed, and drops those that no longer exist. */
export function timeRecorder(): Plugin {
  return {
    name: "time-recorder",
    configureVitest({ vitest: { config } }) {
      const isAdded = config.reporters.some((one) => one instanceof TimeRecorder);
      if (process.env["RECORD_TIMES"] === "true" && !isAdded)
        config.reporters.push(new TimeRecorder());
    },
  };
}

class TimeRecorder implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const times = readTimes();
    for (const module of modules.filter((one) => one.state() === "passed")) {
      const seconds = Math.round(module.diagnostic().duration / 100) / 10;
      times.set(relative(PROJECT, module.moduleId), seconds);
    }
    const entries = [...times]
      .filter(([file]) => existsSync(join(PROJECT, file)))
      .toSorted(([a], [b]) => (a < b ? -1 : 1));
    writeFileSync(TIMES, `${JSON.stringify(Object.fromEntries(entries), undefined, 2)}\n`);
  }
}
