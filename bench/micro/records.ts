import { DEFAULT_BUCKET } from "../../src/core/buckets/bucket.ts";
import { utf8 } from "../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../src/core/hlc.ts";
import { parseActorId, parseKey, parseWriteId } from "../../src/core/ids.ts";
import { recordKey } from "../../src/core/record-key.ts";
import type { RecordKey } from "../../src/core/record-key.ts";
import { recentOf } from "../../src/core/version/recent-writes.ts";
import type { RecentWrites } from "../../src/core/version/recent-writes.ts";
import type { Version } from "../../src/core/version/version.ts";
import { writeIdentity } from "../../src/core/version/write-identity.ts";
import { randomValue } from "../load/values.ts";

export const VALUE_SIZES = [100, 1_024, 16_384] as const;

const ACTORS = ["00112233445566778899aabb", "ffeeddccbbaa998877665544"].map((text) =>
  parseActorId(text),
);

export function keyOf(name: string): RecordKey {
  return recordKey(DEFAULT_BUCKET, parseKey(utf8(name)));
}

export interface Write {
  readonly version: Version;
  readonly recent: RecentWrites;
}

/** A write as a coordinator creates it. Later writes of a key have a greater `at`. */
export function writeAt(at: number, { valueBytes = 100, actor = 0 } = {}): Write {
  const content = {
    value: randomValue(valueBytes),
    contentType: "text/plain",
    contentEncoding: undefined,
  };
  const writeId = parseWriteId(`bench-${actor}-${at}`);
  const timestamp = timestampOfMs(at);
  const version = {
    timestamp,
    actor: ACTORS[actor] ?? parseActorId("0".repeat(24)),
    writeId,
    content,
    expiresAt: undefined,
  };
  const identity = writeIdentity({ writeId, content, ttlSeconds: undefined });
  return { version, recent: recentOf(timestamp, identity) };
}
