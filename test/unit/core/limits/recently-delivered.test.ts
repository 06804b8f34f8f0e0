import { expect, test } from "vitest";
import { RecentlyDelivered } from "../../../../src/core/limits/recently-delivered.ts";

test("a state is new unless it was the last of its key, for the thousand keys that were told last", () => {
  const told = new RecentlyDelivered();
  const add = (key: string, state: string) => told.add(key, state);
  expect([add("a", "1"), add("a", "1"), add("a", "2"), add("a", "1")]).toEqual([
    true,
    false,
    true,
    true,
  ]);
  for (let i = 0; i < 999; i++) told.add(`k${i}`, "1");
  expect(add("a", "1")).toBe(false);
  for (let i = 0; i < 1_000; i++) told.add(`k${i}`, "2");
  expect(add("a", "1")).toBe(true);
});
