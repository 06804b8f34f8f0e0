// Prints how long `quorate/testing` takes to start, import included, and to reset.
// Usage: node scripts/time-testing.mjs [a project that has installed quorate; by default this checkout]
import { createRequire } from "node:module";
import { resolve } from "node:path";
import process from "node:process";

const RESETS = 21;

async function timed(work) {
  const [begun, before] = [performance.now(), process.cpuUsage()];
  const result = await work();
  const { user, system } = process.cpuUsage(before);
  return { result, ms: performance.now() - begun, cpuMs: (user + system) / 1_000 };
}
const show = (name, { ms, cpuMs }) =>
  console.log(`${name.padEnd(14)} ${ms.toFixed(0)} ms, CPU ${cpuMs.toFixed(0)} ms`);

const require = createRequire(resolve(process.argv[2] ?? ".", "package.json"));
const buckets = { shop: { mode: "strong" } };
const start = await timed(() => require("quorate/testing").startTestCluster({ buckets }));
const cluster = start.result;
const resets = [];
for (let round = 0; round < RESETS; round++) {
  await cluster.client.put("key", "value", { bucket: "shop" });
  resets.push(await timed(() => cluster.reset()));
}
show("start", start);
show("first reset", resets[0]);
show("median reset", resets.toSorted((a, b) => a.ms - b.ms)[RESETS >> 1]);
show("advance a day", await timed(() => cluster.advanceTime(86_400_000)));
await cluster.close();
