import { expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseWriteId } from "../../../../src/core/ids.ts";
import type { Content } from "../../../../src/core/version/version.ts";
import { writeIdentity } from "../../../../src/core/version/write-identity.ts";

const BARE: Content = { value: utf8("v"), contentType: undefined, contentEncoding: undefined };
const TYPED = { ...BARE, contentType: "text/plain" };
const ENCODED = { ...TYPED, contentEncoding: "gzip" };

/** Records store these hashes, and nodes of all releases compare them. */
const WRITES = [
  { content: BARE, ttlSeconds: undefined, hash: 2571611730 },
  { content: TYPED, ttlSeconds: undefined, hash: 1469381859 },
  { content: ENCODED, ttlSeconds: undefined, hash: 3033292369 },
  { content: ENCODED, ttlSeconds: 60, hash: 4023903118 },
  { content: undefined, ttlSeconds: undefined, hash: 3288304257 },
];

test("the content hash of a write is stable across releases", () => {
  const writeId = parseWriteId("w");
  for (const write of WRITES) {
    expect(writeIdentity({ writeId, ...write }).contentHash).toBe(write.hash);
  }
});

test("ttl=none is part of a write's identity, and leaves the hashes of other writes unchanged", () => {
  const content = { ...BARE, value: Uint8Array.of(1) };
  const put = { writeId: parseWriteId("a"), content, ttlSeconds: undefined };
  const hashOf = (more: object): number => writeIdentity({ ...put, ...more }).contentHash;
  const ordinary = [{}, { ttlSeconds: 60 }, { keepTtl: true }].map(hashOf);
  expect(ordinary).toEqual([3628974023, 896573198, 2090303912]);
  expect(ordinary).not.toContain(hashOf({ isPermanent: true }));
  expect(ordinary).not.toContain(hashOf({ isPermanent: true, keepTtl: true }));
});
