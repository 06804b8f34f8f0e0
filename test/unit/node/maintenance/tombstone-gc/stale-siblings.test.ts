// Corrections of an out-of-sync replica's record that are too rare for the model's random schedules.

import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../../../../src/core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../../../../src/core/hlc.ts";
import { parseActorId, type WriteId } from "../../../../../src/core/ids.ts";
import { recentOf } from "../../../../../src/core/version/recent-writes.ts";
import type { SiblingsRecord } from "../../../../../src/core/version/siblings/siblings-record.ts";
import { mergeSiblings, supersede } from "../../../../../src/core/version/siblings/siblings.ts";
import { correctedBy } from "../../../../../src/core/version/stale-siblings.ts";
import { writeIdentity } from "../../../../../src/core/version/write-identity.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";

const KEY = storageKeyOf("k");
const WATERMARK = 10 as HlcTimestamp;
const VALUE = { value: EMPTY_BYTES, contentType: undefined, contentEncoding: undefined };

/** @param seen the context, by actor */
function put(
  before: SiblingsRecord | undefined,
  { by, at, seen = {} }: { by: string; at: number; seen?: Record<string, number> },
): SiblingsRecord {
  const actorOf = (name: string): ReturnType<typeof parseActorId> => parseActorId(name.repeat(24));
  const [timestamp, writeId] = [at as HlcTimestamp, `w${at}` as WriteId];
  return supersede(KEY, before, {
    version: { timestamp, actor: actorOf(by), writeId, content: VALUE, expiresAt: undefined },
    context: new Map(
      Object.entries(seen).map(([name, upTo]) => [actorOf(name), upTo as HlcTimestamp]),
    ),
    recent: recentOf(timestamp, writeIdentity({ writeId, content: VALUE, ttlSeconds: undefined })),
    clock: timestamp,
    pruneUpTo: (at > WATERMARK ? WATERMARK : 0) as HlcTimestamp,
  });
}

function timestampsAfter(own: SiblingsRecord, incoming: SiblingsRecord): readonly number[] {
  const { siblings } = mergeSiblings(KEY, correctedBy(KEY, own, incoming, WATERMARK), incoming);
  return siblings.map(({ timestamp }) => timestamp).toSorted((a, b) => a - b);
}

test("two concurrent writes during a resync each supersede their old sibling", () => {
  const both = put(put(undefined, { by: "a", at: 1 }), { by: "b", at: 2 });
  const first = put(both, { by: "a", at: 11, seen: { a: 1 } });
  const second = put(both, { by: "b", at: 12, seen: { b: 2 } });
  expect(timestampsAfter(first, second)).toEqual([11, 12]);
});

test("an old disk with unacknowledged writes on both sides of the watermark loses only the earlier one", () => {
  const shared = put(undefined, { by: "a", at: 1 });
  const old = put(put(shared, { by: "a", at: 2, seen: { a: 1 } }), { by: "a", at: 11 });
  expect(timestampsAfter(old, put(shared, { by: "b", at: 12 }))).toEqual([1, 11, 12]);
});
