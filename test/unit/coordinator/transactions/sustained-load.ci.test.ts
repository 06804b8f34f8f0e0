import { expect, test } from "vitest";
import { add, openStrong, put, readAll, transact } from "./support.ts";

test("32 clients on 10 accounts all make progress, and every atomic read sums to 0", async () => {
  const cluster = await openStrong();
  const accounts = Array.from({ length: 10 }, (_, i) => `account${i}`);
  const client = async (number: number): Promise<void> => {
    const node = cluster.node(1 + (number % 3));
    for (let round = 0; round < 8; round++) {
      const [from = "", to = "", third = ""] = [0, 1 + (round % 4), 5 + (number % 4)].map(
        (offset) => accounts[(number + round + offset) % 10],
      );
      await transact(node, [add(from, -2), add(to, 1), add(third, 1)]);
      if (number % 8 > 0) continue;
      const balances = await readAll(node, accounts);
      expect(balances.reduce((sum, text) => sum + Number(text ?? 0), 0)).toBe(0);
    }
  };
  await cluster.run(Promise.all(Array.from({ length: 32 }, (_, number) => client(number))));
});

test("the stored bytes level off under sustained transactions", async () => {
  // Only the write history grows, for ten minutes.
  const cluster = await openStrong({ options: { forgetAfterMs: 60_000 } });
  const node = cluster.node(1);
  const bytesAfter = async (minutes: number): Promise<number> => {
    for (let count = 0; count < 30 * minutes; count++) {
      await cluster.run(transact(node, [add("a", -1), add("b", 1), put("c", "value")]));
      await cluster.time.advance(2_000);
    }
    // The journal of the Merkle trees is a ring, which takes longer to fill.
    const entries = node.disk.entries().filter(([key]) => key[0] !== "h".charCodeAt(0));
    return entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  };
  const level = await bytesAfter(12);
  expect(await bytesAfter(4)).toBeLessThan(level * 1.1);
});
