import { setTimeout as sleep } from "node:timers/promises";
import { hasCode, KvClient, KvError } from "quorate-client";

const local = "http://127.0.0.1:7080,http://127.0.0.1:7081,http://127.0.0.1:7082";
const kv = new KvClient({ endpoints: process.env.KV_ENDPOINTS ?? local });
// With partitionSegments 2, a queue is one partition key, so polling it is a single range read. Claims spread over all
// nodes.
const bucket = "job-queue";
// A worker stores the result before it deletes the job, so results must not count towards a quota on the queue.
const results = "job-results";
const queue = "pending/default/";

const [command, ...words] = process.argv.slice(2);
if (command === "add") await add(words);
else if (command === "work") await work();
else throw new Error("usage: queue.mjs add WORD... | queue.mjs work");
await kv.close();

/** @param {string[]} inputs */
async function add(inputs) {
  for (const input of inputs) {
    // Keys are listed in order, so older jobs come first.
    await kv.put(`${queue}${Date.now()}-${crypto.randomUUID()}`, input, { bucket });
  }
  console.log(`added ${inputs.length} jobs`);
}

async function work() {
  console.log("waiting for jobs");
  for (;;) {
    try {
      for await (const { keys } of kv.list({ bucket, prefix: queue })) {
        for (const key of keys) await claim(String(key).slice(queue.length));
      }
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      console.error(`will try again: ${error.message}`);
    }
    await sleep(1000);
  }
}

/** @param {string} id */
async function claim(id) {
  // The lease is renewed while this process lives. If it dies, the job is free again in 5 seconds.
  const lease = await kv.tryLock(`claims/${id}`, { bucket, ttlSeconds: 5 });
  if (lease === undefined) return;
  try {
    // Another worker may have finished the job since it was listed.
    const job = await kv.get(`${queue}${id}`, { bucket });
    if (job.kind !== "value") return;
    const result = await run(job.text(), lease.signal);
    // A job can run twice, if its worker dies or stalls. Only the first result is kept, for a day.
    await kv
      .put(id, result, { bucket: results, ifAbsent: true, ttlSeconds: 86_400 })
      .then(() => console.log(`finished ${job.text()}: ${result}`))
      .catch((error) => {
        if (!hasCode(error, "condition-unmet")) throw error;
      });
    await kv.delete(`${queue}${id}`, { bucket });
  } catch (error) {
    if (!lease.signal.aborted) throw error;
    console.error(`lost the lease on ${id}`);
  } finally {
    await lease.release();
  }
}

/**
 * Stands for the real work, which must stop when the signal fires.
 * @param {string} input
 * @param {AbortSignal} signal
 */
async function run(input, signal) {
  console.log(`started ${input}`);
  await sleep(1000, undefined, { signal });
  return input.toUpperCase();
}
