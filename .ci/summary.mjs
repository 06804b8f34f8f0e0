// Usage: node summary.mjs REPORTS FAILED_STEP…
// Prints each failure in the vitest JSON reports of the folder REPORTS, then the totals. Exits with 1 on any failure.
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import process from "node:process";

const [folder, ...failedSteps] = process.argv.slice(2);
const failures = [];
/** Steps whose failure a test explains. */
const explained = new Set();
let passed = 0;

for (const file of readdirSync(folder)) {
  const { numPassedTests, testResults } = JSON.parse(readFileSync(join(folder, file), "utf8"));
  const step = basename(file, ".json");
  const before = failures.length;
  passed += numPassedTests;
  for (const { name, message, assertionResults } of testResults) {
    if (message) failures.push(`${step}: ${name}: ${message}`);
    for (const { status, fullName, failureMessages } of assertionResults) {
      if (status !== "failed") continue;
      failures.push(`${step}: ${name}: ${fullName}\n${failureMessages.join("\n")}`);
    }
  }
  if (failures.length > before) explained.add(step);
}
failures.push(...failedSteps.filter((step) => !explained.has(step)));
if (passed === 0 && failures.length === 0) failures.push("no test ran");

for (const failure of failures) process.stdout.write(`failed: ${failure}\n`);
process.stdout.write(`${passed} passed, ${failures.length} failed\n`);
process.exitCode = failures.length === 0 ? 0 : 1;
