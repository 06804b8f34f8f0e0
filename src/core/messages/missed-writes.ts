import { DecodeError, type ByteReader, type ByteWriter } from "../encoding/codec.ts";
import { isNodeId, type NodeId } from "../ids.ts";
import type { RecordKey } from "../record-key.ts";
import { decodeKey, encodeKey } from "./key-group.ts";

/** Maximum keys per message: about 300 KB at the maximum key length. */
export const MISSED_KEYS_MAX = 256;

/**
 * A replica has missed writes of these keys. A coordinator-only node keeps no hints itself, so it sends them to a member,
 * which repairs the keys later.
 */
export interface MissedWrites {
  readonly replica: NodeId;
  /** Up to {@link MISSED_KEYS_MAX}. */
  readonly keys: readonly RecordKey[];
}

export function encodeMissed(writer: ByteWriter, { replica, keys }: MissedWrites): void {
  writer.shortText(replica);
  writer.u16(keys.length);
  for (const key of keys) encodeKey(writer, key);
}

/** @throws DecodeError */
export function decodeMissed(reader: ByteReader): MissedWrites {
  const replica = reader.shortText();
  if (!isNodeId(replica)) throw new DecodeError("invalid node id");
  const count = reader.u16();
  if (count > MISSED_KEYS_MAX) throw new DecodeError("too many keys");
  const keys = Array.from({ length: count }, () => decodeKey(reader));
  reader.finish();
  return { replica, keys };
}
