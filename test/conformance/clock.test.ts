import process from "node:process";
import { expect, onTestFinished, test } from "vitest";
import { systemClock } from "../../src/node/io/system-clock.ts";
import { VirtualTime } from "../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../support/virtual/virtual-cluster.ts";
import { clockSuite } from "./clock.suite.ts";

// A warning would break the node's JSON log.
// First in the file, because Node.js emits this warning only once per process.
test("systemClock.after() with a negative delay prints no Node.js warning", async () => {
  const warnings: string[] = [];
  const record = ({ name }: Error): void => void warnings.push(name);
  process.on("warning", record);
  onTestFinished(() => void process.off("warning", record));
  await new Promise<void>((resolve) => {
    systemClock.after(-5, resolve);
  });
  expect(warnings).toEqual([]);
});

clockSuite("system", () => ({ clock: systemClock, settled: (promise) => promise }));

clockSuite("virtual", () => {
  const time = new VirtualTime({ drain });
  return { clock: time.clock(), settled: (promise) => time.settled(promise) };
});
