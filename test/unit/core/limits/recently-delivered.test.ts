// Deduplicates change feed events. `add(key, state)` returns false if that state was the last one
// delivered for the key.

import { expect, test } from "vitest";
import { RecentlyDelivered } from "../../../../src/core/limits/recently-delivered.ts";

test("RecentlyDelivered detects a duplicate of a key's last event, for the 1,000 most recent keys", () => {
  const delivered = new RecentlyDelivered();
  const add = (key: string, state: string) => delivered.add(key, state);
  expect([add("a", "1"), add("a", "1"), add("a", "2"), add("a", "1")]).toEqual([
    true,
    false,
    true,
    true,
  ]);
  for (let i = 0; i < 999; i++) delivered.add(`k${i}`, "1");
  expect(add("a", "1")).toBe(false);
  for (let i = 0; i < 1_000; i++) delivered.add(`k${i}`, "2");
  expect(add("a", "1")).toBe(true);
});
