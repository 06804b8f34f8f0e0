import { expect, test } from "vitest";
import {
  andThen,
  promised,
  startAll,
  type Caller,
} from "../../../../src/coordinator/engine/caller.ts";

/** Starts three operations, which the test ends through `callers`. */
function startThree() {
  const callers: Caller<string>[] = [];
  const ends: unknown[] = [];
  const note = (end: unknown): void => void ends.push(end);
  startAll([0, 1, 2], (_, caller: Caller<string>) => callers.push(caller), {
    resolve: note,
    reject: note,
  });
  return { callers, ends };
}

test("startAll reports the results in the order of the items, once the last has ended", () => {
  const { callers, ends } = startThree();
  for (const at of [2, 0]) callers[at]?.resolve(`result ${at}`);
  expect(ends).toEqual([]);
  callers[1]?.resolve("result 1");
  expect(ends).toEqual([["result 0", "result 1", "result 2"]]);
});

test("startAll fails with the first failed item's error, but only when nothing is running", () => {
  const { callers, ends } = startThree();
  for (const at of [2, 1]) callers[at]?.reject(`error ${at}`);
  expect(ends).toEqual([]);
  callers[0]?.resolve("result 0");
  expect(ends).toEqual(["error 1"]);
});

test("startAll starts every item, even if one ends at once or throws", async () => {
  const started: number[] = [];
  const start = (item: number, caller: Caller<number>): void => {
    started.push(item);
    if (item === 1) throw new Error("thrown");
    caller.resolve(item);
  };
  await expect(promised((all) => startAll([0, 1, 2], start, all))).rejects.toThrow("thrown");
  expect(started).toEqual([0, 1, 2]);
  expect(await promised((all) => startAll([], start, all))).toEqual([]);
});

test("an error of the next step goes to the operation's caller, not to the step that has ended", () => {
  const errors: unknown[] = [];
  const next = (): never => {
    throw new Error("thrown");
  };
  andThen(next, { reject: (error) => errors.push(error) }).resolve(undefined);
  expect(errors).toEqual([new Error("thrown")]);
});
