import { expect, test } from "vitest";
import { KeyLocks } from "../../../../src/coordinator/sequencing/key-locks.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";
import { addressOf } from "../../../support/virtual/virtual-node.ts";

const KEY = addressOf("k");
const PATIENT = { halfAt: 5_000, until: 10_000 };

function open(): { time: VirtualTime; turns: KeyLocks } {
  const time = new VirtualTime({ drain });
  return { time, turns: new KeyLocks(time.clock()) };
}

test("one has the key at a time, in the order in which they came; other keys are free", async () => {
  const { time, turns } = open();
  const order: string[] = [];
  const work = async (name: string, key = KEY): Promise<void> => {
    const endTurn = await turns.take(key, PATIENT);
    order.push(`${name} begins`);
    await sleep(time.clock(), 1);
    order.push(`${name} ends`);
    endTurn?.();
  };
  await time.settled(Promise.all([work("a"), work("b"), work("c")]));
  expect(order).toEqual(["a", "b", "c"].flatMap((name) => [`${name} begins`, `${name} ends`]));
  await turns.take(KEY, PATIENT);
  expect(await turns.take(addressOf("other"), PATIENT)).toBeDefined();
});

test("who has waited in vain is passed over by the turn that ends later", async () => {
  const { time, turns } = open();
  const endFirst = await turns.take(KEY, PATIENT);
  const second = Promise.resolve(turns.take(KEY, { halfAt: 100, until: 100 }));
  const third = Promise.resolve(turns.take(KEY, PATIENT));
  expect(await time.settled(second)).toBeUndefined();
  expect(time.now()).toBe(100);
  endFirst?.();
  expect(await time.settled(third)).toBeDefined();
});

test("nobody waits for a turn that has lasted half of his time, or 2 s", async () => {
  const { time, turns } = open();
  const endTurn = await turns.take(KEY, PATIENT);
  const hurried = Promise.resolve(turns.take(KEY, { halfAt: 300, until: 600 }));
  const patient = Promise.resolve(turns.take(KEY, PATIENT));
  expect(await time.settled(hurried)).toBeUndefined();
  expect(time.now()).toBe(300);
  expect(await time.settled(patient)).toBeUndefined();
  expect(time.now()).toBe(2_000);
  expect(await turns.take(KEY, PATIENT)).toBeUndefined();
  endTurn?.();
  expect(await turns.take(KEY, PATIENT)).toBeDefined();
});

test("a queue that moves is waited for until all of the time is over", async () => {
  const { time, turns } = open();
  const patience = { halfAt: 500, until: 1_000 };
  const served = Array.from({ length: 6 }, async () => {
    const endTurn = await turns.take(KEY, patience);
    if (endTurn === undefined) return "in vain";
    await sleep(time.clock(), 240);
    endTurn();
    return "served";
  });
  expect(await time.settled(Promise.all(served))).toEqual([
    ...Array.from({ length: 5 }, () => "served"),
    "in vain",
  ]);
});
