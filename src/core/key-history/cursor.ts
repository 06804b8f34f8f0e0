import { base64url, concatBytes, EMPTY_BYTES, fromBase64url } from "../encoding/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../encoding/codec.ts";
import { crc32 } from "../encoding/hash.ts";
import { KvError } from "../errors.ts";
import { END_OF_TIME, type HlcTimestamp } from "../hlc.ts";
import { KEY_BYTES_MAX, type Key } from "../ids.ts";
import { PARTITION_COUNT } from "../partition.ts";

/** Where the next page of a history begins. */
export interface HistoryCursor {
  /** Set while the keys are read partition by partition. */
  readonly partition: number | undefined;
  /** The last key that was examined. */
  readonly after: Key | undefined;
  /** Set if that key has versions left: those up to this timestamp. */
  readonly upTo: HlcTimestamp | undefined;
}

export const FIRST_PAGE: HistoryCursor = {
  partition: undefined,
  after: undefined,
  upTo: undefined,
};

const ALL_PARTITIONS = 0xffff;
const HAS_KEY = 1;

/**
 * The token omits the prefix, which the request repeats. So no token leads to a key outside the request's scope, and it
 * needs no signature. With sizes in bytes:
 *
 *     CRC-32 of the prefix and the rest, 4 | partition, 2 | up to, 8 | has a key, 1 | the key after the prefix
 */
export function cursorToken({ partition, after, upTo }: HistoryCursor, prefix: Uint8Array): string {
  const body = new ByteWriter();
  body.u16(partition ?? ALL_PARTITIONS);
  body.u64(upTo ?? END_OF_TIME);
  body.u8(after === undefined ? 0 : HAS_KEY);
  body.bytes(after?.subarray(prefix.length) ?? EMPTY_BYTES);
  const token = new ByteWriter();
  token.u32(body.crc32(crc32(prefix)));
  token.bytes(body.written());
  return base64url(token.written());
}

/** @throws KvError `cursor-invalid` */
export function parseCursor(token: string | undefined, prefix: Uint8Array): HistoryCursor {
  if (token === undefined) return FIRST_PAGE;
  try {
    return decode(fromBase64url(token) ?? EMPTY_BYTES, prefix);
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause;
    const detail =
      "the cursor is not from the history of this key or prefix; start again without the cursor";
    throw new KvError("cursor-invalid", detail, {}, { cause });
  }
}

function decode(bytes: Uint8Array, prefix: Uint8Array): HistoryCursor {
  const reader = new ByteReader(bytes);
  if (reader.u32() !== crc32(bytes, crc32(prefix), reader.at)) throw new DecodeError("checksum");
  const [partition, upTo] = [reader.u16(), reader.u64() as HlcTimestamp];
  const after = reader.u8() === HAS_KEY ? (concatBytes([prefix, reader.rest()]) as Key) : undefined;
  if (after !== undefined && (after.length === 0 || after.length > KEY_BYTES_MAX))
    throw new DecodeError("invalid key");
  if (partition !== ALL_PARTITIONS && partition >= PARTITION_COUNT)
    throw new DecodeError("invalid partition");
  return {
    partition: partition === ALL_PARTITIONS ? undefined : partition,
    after,
    upTo: upTo === END_OF_TIME ? undefined : upTo,
  };
}
