import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { EndedRun } from "../../../../src/core/resync/directory-history.ts";
import { contradicts, idsOf, remember } from "../../../../src/core/resync/directory-history.ts";
import { forAll } from "../support/for-all.ts";

const state = fc.record({
  directoryId: fc.constantFrom("aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"),
  startEpoch: fc.nat(3),
  position: fc.nat(3),
});

describe("what is remembered of a member", () => {
  test("is at first what it announces, whatever it says of itself", () => {
    forAll([state, fc.boolean()], (directory, resynchronising) => {
      expect(remember(undefined, { directory, resynchronising })).toBe(directory);
    });
  });

  test("of one directory is the greatest of each number, in any order of announcements", () => {
    forAll([fc.array(state, { minLength: 1, maxLength: 6 })], (announced) => {
      const one = announced.map((each) => ({ ...each, directoryId: "aaaaaaaaaaaaaaaa" }));
      let known = undefined;
      for (const directory of one) known = remember(known, { directory, resynchronising: true });
      expect(known).toEqual({
        directoryId: "aaaaaaaaaaaaaaaa",
        startEpoch: Math.max(...one.map(({ startEpoch }) => startEpoch)),
        position: Math.max(...one.map(({ position }) => position)),
      });
    });
  });

  test("is held against another directory until that one lacks nothing", () => {
    forAll([state, state], (known, directory) => {
      fc.pre(known.directoryId !== directory.directoryId);
      expect(remember(known, { directory, resynchronising: true })).toBe(known);
      const succeeded = [known.directoryId];
      const next = remember(known, { directory, resynchronising: false });
      expect(next).toEqual({ ...directory, succeeded });
      expect(idsOf(next)).toEqual([known.directoryId, directory.directoryId]);
    });
  });
});

describe("a memory contradicts a directory", () => {
  const runs = [
    { epoch: 20, position: 90 },
    { epoch: 30, position: 100 },
  ];
  const own = { directoryId: "aaaaaaaaaaaaaaaa", startEpoch: 40, position: 200, runs };

  test.each([
    ["the same", own, false],
    ["less of it", { ...own, position: 199 }, false],
    ["an earlier run", { ...own, startEpoch: 30, position: 100 }, false],
    ["more than an earlier run left", { ...own, startEpoch: 30, position: 101 }, true],
    ["a run between those that it had", { ...own, startEpoch: 25, position: 0 }, true],
    ["a run from before those that are known", { ...own, startEpoch: 10, position: 90 }, false],
    ["more than such a run can have left", { ...own, startEpoch: 10, position: 91 }, true],
    ["a later run, though fewer batches", { ...own, startEpoch: 50, position: 0 }, true],
    ["another one", { ...own, directoryId: "bbbbbbbbbbbbbbbb", startEpoch: 1, position: 0 }, true],
    ["one that this one succeeds", { ...own, directoryId: "cccccccccccccccc" }, false],
  ])("when it is of %s: %o", (_name, remembered, expected) => {
    expect(contradicts(remembered, own, ["cccccccccccccccc"])).toBe(expected);
  });

  test("never, when the node has only gone on since it was last heard", () => {
    const lives = fc.array(
      fc.record({ epochs: fc.integer({ min: 1, max: 9 }), batches: fc.nat(2) }),
    );
    forAll([state, lives], (announced, later) => {
      const known = remember(undefined, { directory: announced, resynchronising: false });
      let now = { ...announced, runs: [] as readonly EndedRun[] };
      for (const { epochs, batches } of later) {
        const { startEpoch: epoch, position, runs: before } = now;
        now = {
          ...now,
          startEpoch: epoch + epochs,
          position: position + batches,
          runs: [...before, { epoch, position }].slice(-3),
        };
      }
      expect(contradicts(known, now, [])).toBe(false);
    });
  });
});
