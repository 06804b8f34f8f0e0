import { setTimeout as sleep } from "node:timers/promises";
import { KvClient, KvError } from "quorate-client";

const local = "http://127.0.0.1:7080,http://127.0.0.1:7081,http://127.0.0.1:7082";
const kv = new KvClient({ endpoints: process.env.KV_ENDPOINTS ?? local });
const bucket = "elections";

const name = process.argv[2] ?? `process-${process.pid}`;
const stopping = new AbortController();
process.once("SIGINT", () => stopping.abort());
process.once("SIGTERM", () => stopping.abort());

while (!stopping.signal.aborted) {
  console.log(`${name} is a candidate`);
  try {
    await lead();
  } catch (error) {
    if (stopping.signal.aborted) break;
    console.error(`${name} does not lead: ${String(error)}`);
    await sleep(1000);
  }
}
await kv.close();

async function lead() {
  // Waits for its turn. If the leader dies, the next candidate takes over within 5 seconds.
  const options = { bucket, ttlSeconds: 5, signal: stopping.signal };
  const leadership = await kv.elect("reporter", name, options);
  console.log(`${name} leads with token ${leadership.token}`);
  // `leadership.signal` fires before another candidate can be elected.
  const signal = AbortSignal.any([leadership.signal, stopping.signal]);
  try {
    for (let wasStored = true; ;) {
      const isStored = await writeReport(leadership.token, signal);
      if (isStored && !wasStored) console.log(`${name} writes reports again`);
      if (wasStored && !isStored)
        console.error(
          `${name} leads without reports: delete keys in '${bucket}' or raise its quota`,
        );
      wasStored = isStored;
      await sleep(1000, undefined, { signal });
    }
  } finally {
    // The next candidate then takes over at once.
    await leadership.release();
  }
}

/**
 * A leader that was paused may get here before it notices that it has been replaced. The report
 * therefore keeps its writer's fencing token, and a lower token cannot overwrite it.
 * @param {number} token
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>} false if the bucket is full
 */
async function writeReport(token, signal) {
  /** @type {import("quorate-client").Merge<object>} */
  const fenced = ([stored]) => {
    const report = /** @type {{ token: number } | undefined} */ (stored?.json());
    if (report !== undefined && report.token > token) throw new Error("there is a newer leader");
    return { leader: name, token, time: new Date() };
  };
  try {
    await kv.update("report", fenced, { bucket, signal });
    return true;
  } catch (error) {
    // A full bucket accepts the election, but no new or larger report. Another leader would do no better.
    if (error instanceof KvError && error.code === "quota-exceeded") return false;
    throw error;
  }
}
