import type { ByteReader, ByteWriter } from "../encoding/codec.ts";
import type { WriteId } from "../ids.ts";
import type { RecordKey } from "../record-key.ts";
import { decodeKey, encodeKey } from "./key-group.ts";

/** How long the other waiters are held back for one that was given its turn. Its coordinator may have crashed. */
export const TURN_MS = 250;
/** Limit on the waiters in all queues of one node, and on the waiting writes that one node coordinates. */
export const WAITERS_MAX = 10_000;

/**
 * A request to the wait queue of a `strong` key, which the key's proposer keeps. Clients that want a lock wait there in
 * order, and each sends its write when it is its turn. The request writes nothing, so losing or repeating it is harmless.
 */
export interface TurnRequest {
  readonly key: RecordKey;
  /** Identifies the waiter, whose later requests keep its place. */
  readonly writeId: WriteId;
  /** `wait`: respond when it is this write's turn. `pass`: the write will not use the turn that it was given. */
  readonly action: "wait" | "pass";
}

export function encodeTurnRequest(writer: ByteWriter, { key, writeId, action }: TurnRequest): void {
  encodeKey(writer, key);
  writer.u8(action === "wait" ? 0 : 1);
  writer.shortText(writeId);
}

/** @throws DecodeError */
export function decodeTurnRequest(reader: ByteReader): TurnRequest {
  const key = decodeKey(reader);
  const action = reader.u8() === 0 ? "wait" : "pass";
  const writeId = reader.shortText() as WriteId;
  reader.finish();
  return { key, writeId, action };
}
