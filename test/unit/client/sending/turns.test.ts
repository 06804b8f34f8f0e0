// `CallOrder` orders a client's calls per key, like a fair readers-writer lock. A task does not time out while the
// tasks ahead of it keep succeeding.
import { AsyncLocalStorage } from "node:async_hooks";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Access } from "../../../../src/client/sending/call.ts";
import { CallOrder, type WaitLimits } from "../../../../src/client/sending/order/call-order.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { errorOf } from "../support.ts";

type KeyRequest = WaitLimits & { readonly access: Access };

const READ: KeyRequest = { access: "read", timeoutMs: 100 };
const WRITE: KeyRequest = { access: "write", timeoutMs: 100 };

/** Running timers until none is left might never end, because other files share this worker. */
const LONG_ENOUGH_MS = 60_000;

beforeEach(() => void vi.useFakeTimers({ now: 0, toFake: ["setTimeout", "clearTimeout", "Date"] }));
afterEach(() => void vi.useRealTimers());

function newQueue(waitingMax = 10_000, stalledSince?: number) {
  const order = new CallOrder(
    { waitingMax },
    { now: () => Date.now(), stalledSince: () => stalledSince },
  );
  return {
    run: <T>(path: string, { access, ...limits }: KeyRequest, task: () => Promise<T>) =>
      order.run([{ path, access }], limits, task),
  };
}

/** A task that takes `ms`, and returns the time at which it started. */
function taskLasting(ms: number): () => Promise<number> {
  return () => new Promise((resolve) => void setTimeout(resolve, ms, Date.now()));
}

async function finished<T>(calls: readonly Promise<T>[]): Promise<T[]> {
  const [results] = await Promise.all([
    Promise.all(calls),
    vi.advanceTimersByTimeAsync(LONG_ENOUGH_MS),
  ]);
  return results;
}

test("CallOrder runs a key's writes one at a time and its consecutive reads together, without blocking other keys", async () => {
  const queue = newQueue();
  const calls = [WRITE, READ, READ, WRITE, READ].map((each) =>
    queue.run("a", each, taskLasting(60)),
  );
  calls.push(queue.run("b", WRITE, taskLasting(60)));
  // The start time of each call, in ms.
  expect(await finished(calls)).toEqual([0, 60, 60, 120, 180, 0]);
});

test("CallOrder runs 10,000 queued calls on one key in order, and rejects a call when it is full", async () => {
  const queue = newQueue();
  let next = 0;
  const count = () => queue.run("a", WRITE, () => Promise.resolve(next++));
  // One call runs, and 10,000 fill the queue.
  const calls = Array.from({ length: 10_001 }, count);
  expect((await errorOf(count())).code).toBe("overloaded");
  expect(await Promise.all(calls)).toEqual([...calls.keys()]);
  expect(vi.getTimerCount()).toBe(0);
});

test("CallOrder runs a queued task in the async context of its own caller", async () => {
  const [queue, storage] = [newQueue(), new AsyncLocalStorage<number>()];
  const call = () => queue.run("a", WRITE, () => Promise.resolve(storage.getStore()));
  expect(await Promise.all([1, 2].map((id) => storage.run(id, call)))).toEqual([1, 2]);
});

test("aborted CallOrder calls reject immediately, but a task that is already running blocks its key until it ends", async () => {
  const queue = newQueue();
  const control = new AbortController();
  const abortable = () => queue.run("a", { ...WRITE, signal: control.signal }, taskLasting(30));
  const aborted = Promise.allSettled([abortable(), abortable()]);
  const next = queue.run("a", WRITE, taskLasting(1));
  await vi.advanceTimersByTimeAsync(0);
  control.abort("cancelled");
  expect(await aborted).toMatchObject([{ reason: "cancelled" }, { reason: "cancelled" }]);
  // The next task starts at 30 ms: the first aborted task ran to its end, and the second never ran.
  expect(await finished([next])).toEqual([30]);
});

test("a call queued behind a hung call fails as not-applied after one and a half timeouts", async () => {
  const queue = newQueue(1, 0);
  void queue.run("a", WRITE, taskLasting(5_000));
  const failed = errorOf(queue.run("a", WRITE, taskLasting(1)));
  await vi.advanceTimersByTimeAsync(152);
  expect(await failed).toMatchObject({ code: "write-unavailable", outcome: "not-applied" });
});

test("calls queued for a key whose writes keep failing time out, even while calls for another key succeed", async () => {
  const queue = newQueue();
  const failing = vi.fn<() => Promise<never>>(async () => {
    await taskLasting(90)();
    throw new KvError("write-unknown", "no response");
  });
  const calls = Array.from({ length: 20 }, () => [
    errorOf(queue.run("a", WRITE, failing)),
    queue.run("b", WRITE, taskLasting(50)),
  ]);
  await finished<unknown>(calls.flat());
  // Two tasks start, at 0 and 90 ms. The other 18 give up at 150 ms.
  expect(failing).toHaveBeenCalledTimes(2);
});
