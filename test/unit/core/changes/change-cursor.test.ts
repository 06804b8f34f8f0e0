// A change feed cursor holds a position in each member's change log. Cursors that releases before 0.6.0 issued
// have another format, which is still read.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  cursorText,
  directoriesOfCursor,
  parseCursor,
  type ChangeCursor,
  type CursorScope,
} from "../../../../src/core/changes/change-cursor.ts";
import { concatBytes, utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey, parseNodeId } from "../../../../src/core/ids.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import type { LogPosition } from "../../../../src/core/messages/changes.ts";
import { textWithoutIdentity } from "../../../support/previous-release/cursor.ts";
import { longestChangesRequest } from "../../../support/longest-changes-request.ts";
import { key, timestamp } from "../support/arbitraries.ts";
import { forAll } from "../support/for-all.ts";

const FEED = { bucket: parseBucketName("users"), prefix: utf8("a/") };
const [N1, N2] = [parseNodeId("n1"), parseNodeId("n2")];
const MEMBERS = [N1, N2, parseNodeId("n".repeat(31))];
const IDENTITY = "0123456789abcdef";
const DIRECTORY = "1".repeat(16);
const TOO_OLD = expect.objectContaining({ code: "cursor-too-old" });
const POSITION: LogPosition = { directory: DIRECTORY, number: 7 };
// `since` is the configuration version that enabled the feed. All changes up to the timestamp `deliveredUpTo`
// have been delivered.
const SIMPLE_CURSOR: ChangeCursor = {
  since: 1,
  deliveredUpTo: 1 as HlcTimestamp,
  members: new Map([[N1, POSITION]]),
};

// What a cursor is checked against: the feed, the members, and the configuration.
function scopeOf(clusterConfig: CursorScope["clusterConfig"] = {}): CursorScope {
  const finalisation = { release: "0.11.0", identity: IDENTITY };
  return { feed: FEED, members: MEMBERS, clusterConfig: { finalisation, ...clusterConfig } };
}

const position: fc.Arbitrary<LogPosition> = fc.record({
  directory: fc.stringMatching(/^[0-9a-f]{16}$/),
  number: fc.maxSafeNat(),
});
const cursor: fc.Arbitrary<ChangeCursor> = fc.record({
  since: fc.maxSafeNat(),
  deliveredUpTo: timestamp,
  members: fc
    .array(fc.tuple(fc.constantFrom(...MEMBERS), position))
    .map((entries) => new Map(entries)),
  snapshot: fc.option(
    fc.record({
      deliveredUpTo: timestamp,
      after: fc.option(
        fc.oneof(
          key.map((rest) => parseKey(concatBytes([FEED.prefix, rest.subarray(0, 1_000)]))),
          fc.constantFrom("a/", "a/b").map((text) => parseKey(utf8(text))),
        ),
        { nil: undefined },
      ),
      hasCopy: fc.boolean(),
    }),
    { nil: undefined },
  ),
});

describe.each([
  ["with", cursorText],
  ["without", textWithoutIdentity],
])("a change feed cursor %s a cluster identity", (_name, textOf) => {
  const scope = scopeOf();

  test.each(["a", "0", "b/1"])(
    "is invalid if its snapshot resumes at '%s', outside the prefix",
    (text) => {
      const snapshot = {
        deliveredUpTo: 1 as HlcTimestamp,
        after: parseKey(utf8(text)),
        hasCopy: false,
      };
      expect(() => parseCursor(scope, textOf(scope, { ...SIMPLE_CURSOR, snapshot }))).toThrow(
        "was not issued",
      );
    },
  );

  test("names its data directories to a reader that knows nothing of the cluster", async () => {
    await forAll([cursor], (original) => {
      const directories = [...original.members.values()].map(({ directory }) => directory);
      const text = textOf(scope, original);
      expect(directoriesOfCursor(text)).toEqual(original.snapshot === undefined ? directories : []);
      expect(directoriesOfCursor(text.slice(0, 4))).toEqual([]);
    });
  });

  test("round-trips through its text form", async () => {
    await forAll([cursor], (original) => {
      const { snapshot, ...rest } = parseCursor(scope, textOf(scope, original));
      const { snapshot: expected, ...expectedRest } = original;
      expect(rest).toEqual(expectedRest);
      const plain = (it: typeof snapshot): unknown =>
        it && { ...it, after: it.after && [...it.after] };
      expect(plain(snapshot)).toEqual(plain(expected));
    });
  });

  test("is rejected if one character is changed", async () => {
    await forAll([cursor, fc.nat()], (original, random) => {
      const text = textOf(scope, original);
      // Skip the last character, which may contain unused bits.
      const at = random % (text.length - 1);
      const changed = text.slice(0, at) + (text[at] === "A" ? "B" : "A") + text.slice(at + 1);
      expect(() => parseCursor(scope, changed)).toThrow("was not issued for the change feed");
    });
  });

  test.each([
    ["another bucket", { ...FEED, bucket: parseBucketName("user") }],
    ["another prefix", { ...FEED, prefix: utf8("b/") }],
    ["no prefix", { ...FEED, prefix: utf8("") }],
  ])("is refused for %s", (_, feed) => {
    const text = textOf(scope, SIMPLE_CURSOR);
    expect(() => parseCursor({ ...scope, feed }, text)).toThrow(
      "was not issued for the change feed",
    );
  });

  test("drops the positions of members that have left", () => {
    const members = new Map([N1, N2].map((id) => [id, POSITION]));
    const text = textOf(scope, { ...SIMPLE_CURSOR, members });
    expect([...parseCursor({ ...scope, members: [N2] }, text).members.keys()]).toEqual([N2]);
  });
});

describe("checking that a cursor belongs to this cluster", () => {
  // `voters` has the data directory ids of the current members, and `gone` those of removed ones.
  const otherDirectories = new Map([[N1, "2".repeat(16)]]);

  test("a cursor is checked by cluster identity, even if the data directories have changed", () => {
    const text = cursorText(scopeOf(), SIMPLE_CURSOR);
    expect(parseCursor(scopeOf({ voters: otherDirectories }), text)).toEqual(SIMPLE_CURSOR);
    const finalisation = { release: "0.6.0", identity: "f".repeat(16) };
    expect(() => parseCursor(scopeOf({ finalisation }), text)).toThrow(TOO_OLD);
  });

  test("a 0.5.0 cursor must name a data directory of a current or removed member", () => {
    const text = textWithoutIdentity(scopeOf(), SIMPLE_CURSOR);
    const parsedBy = (clusterConfig: CursorScope["clusterConfig"]): ChangeCursor =>
      parseCursor(scopeOf(clusterConfig), text);
    expect(parsedBy({ voters: new Map([[N1, DIRECTORY]]) })).toEqual(SIMPLE_CURSOR);
    expect(
      parsedBy({ voters: otherDirectories, removedDirectories: new Set([DIRECTORY]) }),
    ).toEqual(SIMPLE_CURSOR);
    expect(() => parsedBy({ voters: otherDirectories })).toThrow(TOO_OLD);
  });
});

test("a partial cursor keeps its second positions and skipped partitions, and fits with 64 members", () => {
  const ahead = new Map([[N2, { ...POSITION, number: 9 }]]);
  const partial = { ...SIMPLE_CURSOR, partial: { ahead, skipped: new Set([0, 77, 255]) } };
  expect(parseCursor(scopeOf(), cursorText(scopeOf(), partial))).toEqual(partial);
  const { target } = longestChangesRequest({ members: 64, isPartial: true });
  expect(target.length).toBeLessThanOrEqual(7_200);
});

test("a change feed URL has at most 7,200 characters (128 members, ids of 31 characters)", () => {
  const { target } = longestChangesRequest({ members: 128, idLength: 31 });
  expect(target.length).toBeLessThanOrEqual(7_200);
});
