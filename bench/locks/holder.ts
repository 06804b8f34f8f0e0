/** One contender: takes the lock, reports how long it may hold it, and releases it when the driver says so. */
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { KvClient } from "../../src/client/client.ts";
import { machineMs, type Report } from "./tenures.ts";

const REPORT_MS = 20;

const [endpoints = "", bucket, ttl] = process.argv.slice(2);
const client = new KvClient({ endpoints });
const report = (message: Report): void => void process.send?.(message);
let held: { readonly token: number; readonly end: AbortController } | undefined;
process.on("message", (token) => token === held?.token && held?.end.abort());
process.on("disconnect", () => process.exit());

report({ kind: "ready" });
for (;;) {
  const lock = await client.lock("contended", { bucket, ttlSeconds: Number(ttl) });
  const [{ token }, fromMs, end] = [lock, machineMs(), new AbortController()];
  held = { token, end };
  for (;;) {
    // The time is read first, so that a pause between these lines cannot make the claim too long.
    const nowMs = machineMs();
    const remainingMs = lock.remainingMs();
    if (remainingMs === 0) break;
    report({ kind: "holds", token, fromMs, untilMs: nowMs + remainingMs + lock.graceMs() });
    if (end.signal.aborted) break;
    await sleep(REPORT_MS, undefined, { signal: end.signal }).catch(() => undefined);
  }
  report({ kind: "ends", token, atMs: machineMs(), isLost: lock.signal.aborted });
  await lock.release();
}
