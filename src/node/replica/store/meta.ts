import { utf8, utf8Text } from "../../../core/encoding/bytes.ts";
import {
  CHECKSUM_BYTES,
  hasValidChecksum,
  writeChecksum,
} from "../../../core/encoding/checksum.ts";
import { ByteWriter } from "../../../core/encoding/codec.ts";
import { KvError } from "../../../core/errors.ts";

// The format of the node's metadata entries, such as its identity and the cluster configuration. They share the
// database with the records.

const KIND_META = "m";

/** The key range of the node's metadata entries. */
export const META_RANGE = { after: utf8(KIND_META), before: utf8("n") };

/** Present if the node's last start had `--accept-data-loss`: `resync/consent.ts`. */
export const CONSENT_KEY = metaKey("consent");

/** The storage key of a metadata entry. No record key has this prefix. */
export function metaKey(name: string): Uint8Array {
  return utf8(`${KIND_META}${name}`);
}

/** Encodes a metadata entry as JSON, with a checksum over the key and the text. */
export function encodeMeta(key: Uint8Array, value: unknown): Uint8Array {
  const text = utf8(JSON.stringify(value));
  const writer = new ByteWriter(text.length + CHECKSUM_BYTES);
  writer.bytes(text);
  writeChecksum(writer, key);
  return writer.written();
}

/** @returns undefined when the bytes are not what `encodeMeta` wrote under this key. */
export function decodeMeta(key: Uint8Array, bytes: Uint8Array): unknown {
  if (!hasValidChecksum(key, bytes)) return undefined;
  const json = utf8Text(bytes.subarray(0, bytes.length - CHECKSUM_BYTES));
  return json === undefined ? undefined : JSON.parse(json);
}

/** The error for a corrupt metadata entry. At startup, `openMember` logs it and salvages the database. */
export function damagedEntry(name: string): KvError {
  return new KvError(
    "directory-damaged",
    `the data directory's ${name} entry is damaged; at startup, the node salvages the intact records automatically and resyncs the rest from the other replicas. Check the disk`,
  );
}
