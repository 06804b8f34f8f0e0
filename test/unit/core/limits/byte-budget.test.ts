import { describe, expect, test } from "vitest";
import { ByteBudget } from "../../../../src/core/limits/byte-budget.ts";

/** A room of 10, and the names of those who entered after a wait. */
function room() {
  const entered: string[] = [];
  const room = new ByteBudget(10);
  const wait = (name: string, bytes: number) => room.wait(bytes, () => entered.push(name));
  return { room, entered, wait };
}

describe("Room", () => {
  test("those who wait enter in their order, even if a later one needs less", () => {
    const { room: ten, entered, wait } = room();
    expect(ten.enter(8)).toBe(true);
    wait("large", 9);
    wait("small", 1);
    expect(ten.enter(1)).toBe(false);
    ten.leave(8);
    expect(entered).toEqual(["large", "small"]);
    expect(ten.enter(1)).toBe(false);
  });

  test("whoever gives up lets the next one pass", () => {
    const { room: ten, entered, wait } = room();
    ten.enter(8);
    const giveUp = wait("large", 9);
    wait("small", 2);
    giveUp();
    expect(entered).toEqual(["small"]);
    giveUp();
    ten.leave(8);
    expect(entered).toEqual(["small"]);
  });

  test("an empty room takes one that is too large for it, and nobody beside", () => {
    const { room: ten, entered, wait } = room();
    expect(ten.enter(100)).toBe(true);
    wait("next", 1);
    ten.resize(90);
    expect(entered).toEqual([]);
    ten.resize(101);
    expect(entered).toEqual(["next"]);
  });
});
