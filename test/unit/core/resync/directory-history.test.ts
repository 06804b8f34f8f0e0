// Peers remember each member's data directory: its id, its `startEpoch` (which identifies a run of the
// process) and its commit `position`. A member that is behind that state has lost data.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  contradicts,
  idsOf,
  remember,
  type EndedRun,
} from "../../../../src/core/resync/directory-history.ts";
import { forAll } from "../support/for-all.ts";

const state = fc.record({
  directoryId: fc.constantFrom("aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"),
  startEpoch: fc.nat(3),
  position: fc.nat(3),
});

describe("what a node remembers of a peer's data directory", () => {
  test("is initially the first state that the peer announces, even during a resync", () => {
    forAll([state, fc.boolean()], (directory, resynchronising) => {
      expect(remember(undefined, { directory, resynchronising })).toBe(directory);
    });
  });

  test("keeps the highest start epoch and position, in any order of announcements", () => {
    forAll([fc.array(state, { minLength: 1, maxLength: 6 })], (announced) => {
      const sameDirectory = announced.map((each) => ({ ...each, directoryId: "aaaaaaaaaaaaaaaa" }));
      let known = undefined;
      for (const directory of sameDirectory)
        known = remember(known, { directory, resynchronising: true });
      expect(known).toEqual({
        directoryId: "aaaaaaaaaaaaaaaa",
        startEpoch: Math.max(...sameDirectory.map(({ startEpoch }) => startEpoch)),
        position: Math.max(...sameDirectory.map(({ position }) => position)),
      });
    });
  });

  test("switches to a new data directory only after its resync has finished", () => {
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

describe("detecting a lost or rolled-back data directory", () => {
  // This node's earlier runs, each with the commit position at which it ended.
  const runs = [
    { epoch: 20, position: 90 },
    { epoch: 30, position: 100 },
  ];
  const own = { directoryId: "aaaaaaaaaaaaaaaa", startEpoch: 40, position: 200, runs };

  // The last column says whether data loss is detected.
  test.each([
    ["the current state", own, false],
    ["an earlier position", { ...own, position: 199 }, false],
    ["an earlier run", { ...own, startEpoch: 30, position: 100 }, false],
    ["a position past an earlier run's end", { ...own, startEpoch: 30, position: 101 }, true],
    ["a run missing from the history", { ...own, startEpoch: 25, position: 0 }, true],
    ["a run older than the history", { ...own, startEpoch: 10, position: 90 }, false],
    ["too high a position for an old run", { ...own, startEpoch: 10, position: 91 }, true],
    ["a later run at a lower position", { ...own, startEpoch: 50, position: 0 }, true],
    [
      "another directory",
      { ...own, directoryId: "bbbbbbbbbbbbbbbb", startEpoch: 1, position: 0 },
      true,
    ],
    ["this directory's predecessor", { ...own, directoryId: "cccccccccccccccc" }, false],
  ])("decides whether data was lost when a peer remembers %s", (_name, remembered, expected) => {
    // The last argument lists the data directories that this one is known to have replaced.
    expect(contradicts(remembered, own, ["cccccccccccccccc"])).toBe(expected);
  });

  test("reports nothing after ordinary restarts and writes", () => {
    const restarts = fc.array(
      fc.record({ epochs: fc.integer({ min: 1, max: 9 }), batches: fc.nat(2) }),
    );
    forAll([state, restarts], (announced, later) => {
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
