import { expect, test } from "vitest";
import { targetOf, type Target } from "../../../src/coordinator/target.ts";
import type { BucketProperties } from "../../../src/core/buckets/bucket.ts";
import { parsePeers } from "../../../src/core/config/config.ts";
import { parseBucketName, parseKey, parseWriteId } from "../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../src/core/layout/config-change.ts";
import { writeIdentity } from "../../../src/core/version/write-identity.ts";

const bucket = parseBucketName("sessions");

function permanentPut(release: string, properties: Partial<BucketProperties>): () => Target {
  const finalisation = { release, identity: "0".repeat(16) };
  const first = { ...firstClusterConfig(parsePeers("n1=h1:1")), finalisation };
  const config = changedConfig(first, { kind: "put", name: bucket, properties, expect: "absent" });
  return () => targetOf(config, { bucket, key: parseKey(Uint8Array.of(1)), isPermanent: true });
}

test.each(["siblings", "strong"] as const)(
  "ttl=none is refused while a sequencer of 0.11.0 could apply the bucket's TTL instead (%s)",
  (mode) => {
    expect(permanentPut("0.11.0", { mode, ttlSeconds: 60 })).toThrow("until the upgrade");
    // That sequencer would hash it as an ordinary put, so all must.
    expect(permanentPut("0.11.0", { mode })().isPermanent).toBeUndefined();
    expect(permanentPut("0.12.0", { mode, ttlSeconds: 60 })().isPermanent).toBe(true);
  },
);

test("ttl=none needs no finalised upgrade in an lww bucket, which has no sequencer", () => {
  expect(permanentPut("0.11.0", { mode: "lww", ttlSeconds: 60 })().isPermanent).toBe(true);
});

test("ttl=none is part of a write's identity, and other writes have the hash that 0.11.0 gave them", () => {
  const content = { value: Uint8Array.of(1), contentType: undefined, contentEncoding: undefined };
  const put = { writeId: parseWriteId("a"), content, ttlSeconds: undefined };
  const hashOf = (more: object): number => writeIdentity({ ...put, ...more }).contentHash;
  const ordinary = [{}, { ttlSeconds: 60 }, { keepTtl: true }].map(hashOf);
  expect(ordinary).toEqual([3628974023, 896573198, 2090303912]);
  expect(ordinary).not.toContain(hashOf({ isPermanent: true }));
  expect(ordinary).not.toContain(hashOf({ isPermanent: true, keepTtl: true }));
});
