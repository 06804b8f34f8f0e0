import { expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { runJepsen } from "./jepsen-process.ts";

test("three real nodes refuse part of a flood, violate no guarantee, and recover", () => {
  const flags = ["--workload", "cas-register", "--faults", "overload", "--time", "15"];
  const { status, output } = runJepsen(temporaryFolder(), "run", ...flags, "--seed", "1");
  expect(status, output).toBe(0);
  expect(output).toMatch(/overload: [1-9]\d* of \d+ batches were refused/);
});
