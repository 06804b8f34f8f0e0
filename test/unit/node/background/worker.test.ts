import { expect, test } from "vitest";
import { Worker, type Job } from "../../../../src/node/background/worker.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

/** Each run takes 10 ms. `starts` has the times at which runs began. */
function startWorker(job: Omit<Job, "name" | "run">, { fails = false } = {}) {
  const time = new VirtualTime({ drain });
  const clock = time.clock();
  const origin = clock.now();
  const starts: number[] = [];
  const run = async (): Promise<void> => {
    starts.push(clock.now() - origin);
    await worker.pause(10);
    if (fails) throw new Error("failed");
  };
  const worker: Worker = new Worker({ clock }, { ...job, name: undefined, run });
  worker.start();
  return { starts, time, worker };
}

test("a periodic job runs after its first delay, and then 100 ms after each run until it is closed", async () => {
  const { starts, time, worker } = startWorker({ firstMs: 5, everyMs: 100 });
  await time.advance(230);
  await worker.close();
  await time.advance(1_000);
  expect(starts).toEqual([5, 115, 225]);
});

test("wakes during a run cause one more run after it, and the earliest wake counts", async () => {
  const { starts, time, worker } = startWorker({});
  worker.wake(50);
  worker.wake(20);
  worker.wake(80);
  await time.advance(25);
  worker.wake();
  worker.wake();
  await time.advance(1_000);
  expect([starts, worker.isPending]).toEqual([[20, 30], false]);
});

test("a wake does not shorten the delay after a failure", async () => {
  const job = { firstMs: 0, retryMs: 100, onError: () => {} };
  const { starts, time, worker } = startWorker(job, { fails: true });
  await time.advance(50);
  worker.wake();
  await time.advance(65);
  await worker.close();
  expect(starts).toEqual([0, 110]);
});

test("a disabled job never runs", async () => {
  const { starts, time, worker } = startWorker({ everyMs: 1, isDisabled: true });
  worker.wake();
  await time.advance(100);
  expect(starts).toEqual([]);
});

test("a hold keeps a run that has begun in its pause", async () => {
  let isHeld = false;
  const { starts, time, worker } = startWorker({ firstMs: 1, isHeld: () => isHeld });
  await time.advance(5);
  isHeld = true;
  await time.advance(1_000);
  expect([starts, worker.isPending]).toEqual([[1], true]);
  isHeld = false;
  await time.advance(1_000);
  expect(worker.isPending).toBe(false);
});
