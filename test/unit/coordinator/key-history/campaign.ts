// Runs seeds of the model without a test runner, and exits with 1 at the first that fails:
//
//     FIRST_SEED=1000 SEED_COUNT=500 node test/unit/coordinator/key-history/campaign.ts
import assert from "node:assert/strict";
import process from "node:process";
import { runSeed } from "./model.ts";

const first = Number(process.env["FIRST_SEED"] ?? 1);
const count = Number(process.env["SEED_COUNT"] ?? 30);
const totals = new Map<string, number>();
for (let seed = first; seed < first + count; seed++) {
  const counts = await runSeed(seed).catch((cause: unknown) => {
    throw new Error(`seed ${seed} failed`, { cause });
  });
  for (const [name, value] of Object.entries(counts))
    totals.set(name, (totals.get(name) ?? 0) + value);
}
// Otherwise a check would have had nothing to find.
if (count >= 30)
  for (const [name, total] of totals) assert.ok(total > 0, `no seed had the case ${name}`);
process.stdout.write(`${count} seeds passed: ${JSON.stringify(Object.fromEntries(totals))}\n`);
