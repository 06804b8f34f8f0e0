import { EMPTY_BYTES, equalParts } from "../../encoding/bytes.ts";
import { CHECKSUM_BYTES, writeChecksum } from "../../encoding/checksum.ts";
import { ByteReader, ByteWriter, DecodeError, NewerFormatError } from "../../encoding/codec.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../hlc.ts";
import type { RecordKey } from "../../record-key.ts";
import {
  ballotAfter,
  BALLOT_BYTES,
  NO_BALLOT,
  readBallot,
  writeBallot,
  type Ballot,
} from "./ballot.ts";
import {
  checkLww,
  hasExpiryAt,
  isTombstoneAt,
  LwwRecord,
  lwwTimestampAt,
  recentEndOf,
} from "../lww/lww-record.ts";
import type { RecentRange, RecentWrites } from "../recent-writes.ts";
import type { Version } from "../version.ts";
import { FORMAT, MODE_COUNTER, MODE_INTENT, MODE_LWW, MODE_STRONG } from "../record-format.ts";
import { assert } from "../../assert.ts";
import {
  intentsBytes,
  NO_INTENTS,
  readIntents,
  writeIntents,
  type Intents,
} from "./intent-list.ts";

const FORMAT_AND_MODE_BYTES = 2;
const WINDOW_LENGTH_BYTES = 2;
/** The fixed-size fields of a register (a {@link StrongRecord}, which shows the layout). */
export const STRONG_OVERHEAD_BYTES =
  FORMAT_AND_MODE_BYTES + 2 * BALLOT_BYTES + WINDOW_LENGTH_BYTES + CHECKSUM_BYTES;

/**
 * What a replica keeps for a key of a `strong` bucket: the state of a CASPaxos acceptor (Rystsov, "CASPaxos:
 * Replicated State Machines without logs", 2018, section 2.2). A replica that accepts a proposal stores
 * exactly the bytes that its proposer made, until a later promise changes `promised`:
 *
 *     format    1 byte, always 2
 *     mode      1 byte: 3 (`MODE_STRONG`), 4 with a window (`MODE_COUNTER`), 8 with an intent (`MODE_INTENT`)
 *     promised  20 bytes
 *     accepted  20 bytes
 *     window    in modes 4 and 8: a counter's recent increments, preceded by their length in 2 bytes
 *     intents   in mode 8: the locks, tickets and commit records of transactions
 *     value     a record of one version, or nothing
 *     checksum  4 bytes: CRC-32 of the record key and everything above
 *
 * A replica compares ballots and passes bytes on, so the value is read in place, and becomes an object only on demand.
 */
export class StrongRecord implements RecentRange {
  readonly kind = "record";
  readonly mode = "strong";
  readonly bytes: Uint8Array;
  /** No proposal below this ballot is accepted any more. */
  readonly promised: Ballot;
  /** Ballot of the proposal that `registerValue` came with; {@link NO_BALLOT}: none was accepted. */
  readonly accepted: Ballot;
  /** A counter's recent increments: an encoded `IncrementWindow`, which only proposers decode. */
  readonly window: Uint8Array | undefined;
  /** One for each transaction that uses the key. */
  readonly intents: Intents;
  /** The offsets in `bytes` of the value, and of the count of its recent writes. Both are 0 if there is no value. */
  readonly #valueAt: number;
  readonly #recentAt: number;
  #value: LwwRecord | undefined;

  /** Only for the codec below: `bytes` must be the encoding of `fields`. */
  constructor(bytes: Uint8Array, fields: EncodedFields) {
    this.bytes = bytes;
    this.promised = fields.promised;
    this.accepted = fields.accepted;
    this.window = fields.window;
    this.intents = fields.intents;
    this.#valueAt = fields.valueAt;
    this.#recentAt = fields.recentAt;
  }

  /**
   * The value in the sense of Paxos: the key's version and its recent writes, encoded like an `lww` record. undefined
   * if the key was never written.
   */
  get registerValue(): LwwRecord | undefined {
    if (!this.hasValue) return undefined;
    return (this.#value ??= new LwwRecord(
      this.bytes.subarray(this.#valueAt, -CHECKSUM_BYTES),
      this.#recentAt - this.#valueAt,
    ));
  }

  get hasValue(): boolean {
    return this.#valueAt !== 0;
  }

  /** Whether both have a value with the same bytes, as after a promise or a lock. It decodes neither. */
  sharesValueWith(other: StrongRecord): boolean {
    const length = this.bytes.length - this.#valueAt;
    if (!this.hasValue || !other.hasValue || length !== other.bytes.length - other.#valueAt)
      return false;
    return equalParts(
      this.bytes,
      this.#valueAt,
      other.bytes,
      other.#valueAt,
      length - CHECKSUM_BYTES,
    );
  }

  /** To a read, an empty register is no record. One with an intent is not empty, even if its key was never written. */
  get isEmpty(): boolean {
    return !this.hasValue && this.intents.length === 0;
  }

  get timestamp(): HlcTimestamp {
    return this.hasValue ? lwwTimestampAt(this.bytes, this.#valueAt) : NO_TIMESTAMP;
  }

  get expires(): boolean {
    return this.hasValue && hasExpiryAt(this.bytes, this.#valueAt);
  }

  /** Whether the key was deleted or never written. */
  get isDeleted(): boolean {
    return !this.hasValue || isTombstoneAt(this.bytes, this.#valueAt);
  }

  get recentStart(): number {
    return this.#recentAt + 1;
  }

  get recentEnd(): number {
    return recentEndOf(this.bytes, this.#recentAt);
  }

  get recent(): RecentWrites {
    return this.registerValue?.recent ?? EMPTY_BYTES;
  }

  get version(): Version | undefined {
    return this.registerValue?.version;
  }

  get versions(): readonly Version[] {
    return this.registerValue?.versions ?? [];
  }

  /** Each ballot has one value, so the two ballots identify the entire state. Ballots are strings: `+` joins them. */
  get digest(): string {
    return this.isEmpty ? "" : this.accepted + this.promised;
  }

  /**
   * Whether nothing else has been promised since the accepted proposal. Accepting ballot b also promises b + 1,
   * the same proposer's next ballot, so that promise does not count.
   *
   * After any other promise, a majority may be only apparent. Say only n3 has accepted ballot 5, and n1 and n2 have
   * promised 9. n1 loses its disk and merges the others' registers into "accepted 5, promised 9". n1 and n3 now look
   * like a majority for 5, but the proposer of 9 never saw that value, and may still replace it.
   */
  get isUncontested(): boolean {
    return this.promised === ballotAfter(this.accepted);
  }
}

export interface RegisterState {
  readonly promised: Ballot;
  readonly accepted: Ballot;
  readonly registerValue: LwwRecord | undefined;
  readonly window?: Uint8Array | undefined;
  /** Required, because whoever copies a register without it breaks a transaction. */
  readonly intents: Intents;
}

interface EncodedFields extends Omit<RegisterState, "registerValue"> {
  readonly valueAt: number;
  readonly recentAt: number;
}

export function encodeStrong(key: RecordKey, state: RegisterState): StrongRecord {
  const { promised, accepted, registerValue, window = EMPTY_BYTES, intents } = state;
  assert(promised >= accepted, "a register has promised the ballot that it accepted");
  assert(
    registerValue === undefined || accepted !== NO_BALLOT,
    "a value comes with an accepted ballot",
  );
  assert(registerValue?.recentAt !== 0, "a register's value has the current format");
  const mode = modeOf(window, intents);
  // `STRONG_OVERHEAD_BYTES` includes the window's length, which `MODE_STRONG` does not store.
  const extraBytes =
    mode === MODE_STRONG ? -WINDOW_LENGTH_BYTES : window.length + intentsBytes(intents);
  const writer = new ByteWriter(
    STRONG_OVERHEAD_BYTES + extraBytes + (registerValue?.bytes.length ?? 0),
  );
  writer.u8(FORMAT);
  writer.u8(mode);
  writeBallot(writer, promised);
  writeBallot(writer, accepted);
  if (mode !== MODE_STRONG) {
    writer.shortBytes(window);
  }
  const windowEnd = writer.length;
  writeIntents(writer, intents);
  const valueAt = registerValue === undefined ? 0 : writer.length;
  if (registerValue !== undefined) writer.bytes(registerValue.bytes);
  writeChecksum(writer, key);
  // The value and the window become views of the new bytes, so that the buffers in `state` can be freed.
  const bytes = writer.written();
  return new StrongRecord(bytes, {
    promised,
    accepted,
    valueAt,
    recentAt: valueAt + (registerValue?.recentAt ?? 0),
    window: window.length === 0 ? undefined : bytes.subarray(windowEnd - window.length, windowEnd),
    intents,
  });
}

function modeOf(window: Uint8Array, intents: Intents): number {
  if (intents.length > 0) return MODE_INTENT;
  return window.length === 0 ? MODE_STRONG : MODE_COUNTER;
}

/**
 * Decodes bytes whose checksum has been verified.
 *
 * @param reader positioned after the mode, and ending before the checksum
 * @throws DecodeError
 */
export function decodeStrong(bytes: Uint8Array, reader: ByteReader): StrongRecord {
  const promised = readBallot(reader);
  const accepted = readBallot(reader);
  if (promised < accepted) throw new DecodeError("accepted ballot exceeds the promised ballot");
  const windowBytes = bytes[1] === MODE_STRONG ? 0 : reader.u16();
  const window = windowBytes === 0 ? undefined : reader.bytes(windowBytes);
  const intents = bytes[1] === MODE_INTENT ? readIntents(reader, decodeRegisterValue) : NO_INTENTS;
  if (reader.ended)
    return new StrongRecord(bytes, {
      promised,
      accepted,
      window,
      intents,
      valueAt: 0,
      recentAt: 0,
    });
  const valueAt = reader.at;
  const recentAt = checkRegisterValue(bytes, valueAt, bytes.length - CHECKSUM_BYTES);
  if (accepted === NO_BALLOT) throw new DecodeError("value without an accepted ballot");
  return new StrongRecord(bytes, { promised, accepted, window, intents, valueAt, recentAt });
}

function decodeRegisterValue(bytes: Uint8Array): LwwRecord {
  return new LwwRecord(bytes, checkRegisterValue(bytes, 0, bytes.length));
}

/** Like `checkLww`, for a record within a register. The register's checksum covers it too, so its own is not checked. */
function checkRegisterValue(bytes: Uint8Array, start: number, end: number): number {
  const reader = new ByteReader(bytes, start, end - CHECKSUM_BYTES);
  if (reader.u8() !== FORMAT || reader.u8() !== MODE_LWW) {
    throw new NewerFormatError("unknown format or mode of the record held");
  }
  return checkLww(reader, FORMAT);
}
