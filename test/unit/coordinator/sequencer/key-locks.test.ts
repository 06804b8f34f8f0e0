// Per-key locks that serialise writes. A waiter gives up at `until`, or already at `halfAt` if the
// queue has not moved; `take` then returns undefined instead of a release function.

import { expect, test } from "vitest";
import { KeyLocks } from "../../../../src/coordinator/sequencer/key-locks.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const KEY = "k";
const LONG_WAIT = { halfAt: 5_000, until: 10_000 };

function open(): { time: VirtualTime; locks: KeyLocks } {
  const time = new VirtualTime({ drain });
  return { time, locks: new KeyLocks(time.clock()) };
}

test("a key's lock is granted to one caller at a time in FIFO order, without blocking other keys", async () => {
  const { time, locks } = open();
  const order: string[] = [];
  const work = async (name: string, key = KEY): Promise<void> => {
    const release = await locks.take(key, LONG_WAIT);
    order.push(`${name} begins`);
    await sleep(time.clock(), 1);
    order.push(`${name} ends`);
    release?.();
  };
  await time.settled(Promise.all([work("a"), work("b"), work("c")]));
  expect(order).toEqual(["a", "b", "c"].flatMap((name) => [`${name} begins`, `${name} ends`]));
  await locks.take(KEY, LONG_WAIT);
  expect(await locks.take("other", LONG_WAIT)).toBeDefined();
});

test("a released key lock skips a waiter that has timed out", async () => {
  const { time, locks } = open();
  const releaseFirst = await locks.take(KEY, LONG_WAIT);
  const second = Promise.resolve(locks.take(KEY, { halfAt: 100, until: 100 }));
  const third = Promise.resolve(locks.take(KEY, LONG_WAIT));
  expect(await time.settled(second)).toBeUndefined();
  expect(time.now()).toBe(100);
  releaseFirst?.();
  expect(await time.settled(third)).toBeDefined();
});

test("a waiter for a stuck key lock gives up after half of its timeout, or after 2 s at most", async () => {
  const { time, locks } = open();
  const release = await locks.take(KEY, LONG_WAIT);
  const shortWaiter = Promise.resolve(locks.take(KEY, { halfAt: 300, until: 600 }));
  const longWaiter = Promise.resolve(locks.take(KEY, LONG_WAIT));
  expect(await time.settled(shortWaiter)).toBeUndefined();
  expect(time.now()).toBe(300);
  expect(await time.settled(longWaiter)).toBeUndefined();
  expect(time.now()).toBe(2_000);
  // The lock has now been stuck for 2 s, so a new caller gives up immediately.
  expect(await locks.take(KEY, LONG_WAIT)).toBeUndefined();
  release?.();
  expect(await locks.take(KEY, LONG_WAIT)).toBeDefined();
});

test("a waiter for a key lock uses its full timeout as long as the queue makes progress", async () => {
  const { time, locks } = open();
  const waitLimits = { halfAt: 500, until: 1_000 };
  // Each holds the lock for 240 ms: the fifth gets it at 960 ms, and the sixth would at 1,200 ms.
  const served = Array.from({ length: 6 }, async () => {
    const release = await locks.take(KEY, waitLimits);
    if (release === undefined) return "timed out";
    await sleep(time.clock(), 240);
    release();
    return "served";
  });
  expect(await time.settled(Promise.all(served))).toEqual([
    ...Array.from({ length: 5 }, () => "served"),
    "timed out",
  ]);
});

test("a second release of a key lock fails, rather than take the lock from its next holder", async () => {
  const { locks } = open();
  const release = await locks.take(KEY, LONG_WAIT);
  const next = locks.take(KEY, LONG_WAIT);
  release?.();
  expect(await next).toBeDefined();
  expect(release).toThrow("only a held lock is released");
});
