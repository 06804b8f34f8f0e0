// How a counter's write-id window of 2 entries hands its increments over to the replicas' write history.
// Increment i has the write id `id-i`, the timestamp i and the result i.

import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../../../../src/core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../../../../src/core/hlc.ts";
import { parseWriteId } from "../../../../../src/core/ids.ts";
import { lookUpIncrement } from "../../../../../src/core/version/strong/counter.ts";
import {
  evictedEntries,
  IncrementWindow,
  withoutHistory,
} from "../../../../../src/core/version/strong/increment-window.ts";
import { writeIdentity } from "../../../../../src/core/version/write-identity.ts";

const FINALISED = { entriesMax: 2, agedUpTo: NO_TIMESTAMP, hasHistory: true };
const UPGRADING = { ...FINALISED, hasHistory: false };
const RETRY = { kind: "increment", delta: 1, attempt: "retry" } as const;

const identityOf = (i: number) =>
  writeIdentity({
    writeId: parseWriteId(`id-${i}`),
    content: undefined,
    ttlSeconds: undefined,
    update: RETRY,
  });

/** The window after each of these proposals in turn. */
function proposed(
  bytes: Uint8Array,
  proposals: readonly (readonly number[])[],
  limits = FINALISED,
): Uint8Array {
  return proposals.reduce((before, increments) => {
    const window = new IncrementWindow(before, limits);
    for (const i of increments)
      window.add(identityOf(i), { timestamp: i as HlcTimestamp, value: i, isRetry: false });
    return window.encode();
  }, bytes);
}

/** The verdict on a retry that no history has. */
function verdictOnNewId(bytes: Uint8Array, agedUpTo = 0): string {
  const window = new IncrementWindow(bytes, { ...FINALISED, agedUpTo: agedUpTo as HlcTimestamp });
  const pending = { identity: identityOf(99), increment: RETRY, unknownSince: undefined };
  return lookUpIncrement(window, pending, () => ({ kind: "absent" })).kind;
}

test("an increment that was evicted before finalisation blocks retries until it has aged out", () => {
  const upgraded = proposed(proposed(EMPTY_BYTES, [[1], [2], [3]], UPGRADING), [[4], [5], [6]]);
  expect([verdictOnNewId(upgraded), verdictOnNewId(upgraded, 1)]).toEqual(["evicted", "new"]);
  expect(verdictOnNewId(proposed(EMPTY_BYTES, [[1], [2], [3], [4]]))).toBe("new");
});

test("a proposer without the history, as on a mirror of 0.7.0, leaves a gap in it", () => {
  const before = proposed(EMPTY_BYTES, [[1], [2], [3]]);
  const after = proposed(before, [[4]], UPGRADING);
  expect([...evictedEntries(before, after)]).toEqual([]);
  expect(verdictOnNewId(proposed(after, [[5]]))).toBe("evicted");
});

test("a proposal keeps its own increments, and only those of earlier ones are known to be decided", () => {
  const before = proposed(EMPTY_BYTES, [[1, 2, 3]]);
  const between = proposed(before, [[4]]);
  const evicted = (from: Uint8Array) =>
    [...evictedEntries(from, proposed(between, [[5], [6]]))].map(({ value, isDecided }) => [
      value,
      isDecided,
    ]);
  expect(evicted(before)).toEqual([
    [1, false],
    [2, false],
    [3, false],
  ]);
  expect(evicted(between)).toEqual([
    [3, true],
    [4, false],
  ]);
});

/** The verdict of a proposer that keeps no history on the first attempt of increment 1. */
function verdictBeforeFinalisation(bytes: Uint8Array, after?: number): string {
  const increment = { ...RETRY, attempt: "first", after: after as HlcTimestamp } as const;
  const pending = { identity: identityOf(1), increment, unknownSince: undefined };
  return lookUpIncrement(new IncrementWindow(bytes, UPGRADING), pending).kind;
}

test("a proposer that has not learned of the finalisation adds nothing after another has evicted into the history", () => {
  const pinned = new IncrementWindow(EMPTY_BYTES, UPGRADING);
  pinned.add(identityOf(1), { timestamp: 1 as HlcTimestamp, value: 1, isRetry: true });
  expect(verdictBeforeFinalisation(proposed(pinned.encode(), [[2], [3]], UPGRADING))).toBe("known");
  const evicted = proposed(pinned.encode(), [[2], [3]]);
  expect(verdictBeforeFinalisation(evicted)).toBe("unverified");
  expect(verdictBeforeFinalisation(evicted, 3)).toBe("unverified");
});

test("a mirror's target that is not finalised can continue a finalised source's window", () => {
  const source = proposed(proposed(EMPTY_BYTES, [[1], [2], [3]], UPGRADING), [[4], [5]]);
  const target = withoutHistory(source);
  expect(target).toEqual(proposed(EMPTY_BYTES, [[1], [2], [3], [4], [5]], UPGRADING));
  expect(verdictBeforeFinalisation(target)).toBe("new");
});
