import { expect, test } from "vitest";
import { Fifo } from "../../../../src/client/sending/fifo.ts";

test("Fifo frees cancelled items that are queued behind an item that is still waiting", () => {
  const fifo = new Fifo<{ isOver: boolean; readonly nth: number }>();
  for (let nth = 0; nth < 20_000; nth++) {
    const item = { isOver: false, nth };
    fifo.push(item);
    // Cancels all but every 5,000th item.
    item.isOver = nth % 5_000 !== 0;
  }
  // Some cancelled items remain, because a queue of under 1,024 items is not compacted.
  expect([...fifo].length).toBeLessThan(2_000);
  expect([...fifo].filter(({ isOver }) => !isOver).map(({ nth }) => nth)).toEqual([
    0, 5_000, 10_000, 15_000,
  ]);
  expect(fifo.first?.nth).toBe(0);
  fifo.shift();
  fifo.push({ isOver: false, nth: 20_000 });
  expect([...fifo].at(-1)?.nth).toBe(20_000);
});
