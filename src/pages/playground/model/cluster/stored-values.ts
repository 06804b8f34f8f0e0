import { DEFAULT_BUCKET } from "../../../../core/buckets/bucket.ts";
import { utf8, utf8Text } from "../../../../core/encoding/bytes.ts";
import { parseKey, type Key } from "../../../../core/ids.ts";
import { recordKey } from "../../../../core/record-key.ts";
import { decodeRecord } from "../../../../core/version/record.ts";
import type { Version } from "../../../../core/version/version.ts";
import type { MemoryDisk } from "../../../../simulation/adapters/memory-disk.ts";

/** The only key in the playground. */
export const KEY: Key = parseKey(utf8("cart"));
export const ADDRESS = recordKey(DEFAULT_BUCKET, KEY);

/** The values that a disk stores for the key: none, one, or several siblings. */
export function storedValues(disk: MemoryDisk): readonly string[] {
  const bytes = disk.get(ADDRESS);
  const record = bytes && decodeRecord(ADDRESS, bytes);
  return record?.kind === "record" ? valuesOf(record.versions) : [];
}

export function valuesOf(versions: readonly Pick<Version, "content">[]): readonly string[] {
  return versions.flatMap(({ content }) => textOf(content?.value) ?? []).toSorted();
}

export function textOf(value: Uint8Array | undefined): string | undefined {
  return value && utf8Text(value);
}
