// `run.ts` describes the scenarios. `node test/unit/client/sending/order/run.ts FIRST COUNT` runs other seeds.
import { execFile } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { mutantFlags } from "../../../../support/build-of.ts";
import { CLIENT_MUTANTS } from "../../../../support/mutants/client.ts";
import type { Report } from "./run.ts";

/** A run ends at its first violation, which takes a mutant up to about 50 seeds. */
const SEEDS = { correct: 60, mutant: 400 };

async function reportOf(mutant?: string): Promise<Report> {
  const script = [
    join(import.meta.dirname, "run.ts"),
    "1",
    `${mutant ? SEEDS.mutant : SEEDS.correct}`,
  ];
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...mutantFlags(mutant),
    ...script,
  ]);
  return JSON.parse(stdout) as Report;
}

test("under faults, each history of a strong key is linearizable and in each client's call order", async () => {
  const { violations, counts } = await reportOf();
  expect(violations).toEqual([]);
  expect(counts.succeeded / counts.calls).toBeGreaterThan(0.8);
  expect(Math.min(counts.unknown, counts.superseded, counts.lateRequests)).toBeGreaterThan(20);
}, 600_000);

test.for([...CLIENT_MUTANTS.keys()])(
  "the mutant %s is caught",
  { timeout: 600_000 },
  async (mutant) => {
    expect((await reportOf(mutant)).violations).not.toEqual([]);
  },
);
