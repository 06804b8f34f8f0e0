import { EMPTY_BYTES, latin1, latin1Text } from "../../encoding/bytes.ts";
import { DecodeError, type ByteReader, type ByteWriter } from "../../encoding/codec.ts";
import type { HlcTimestamp } from "../../hlc.ts";
import type { RecordKey } from "../../record-key.ts";
import type { LwwRecord } from "../lww/lww-record.ts";

// What a transaction leaves in the registers (the records of `strong` keys) that it uses, and its encoding. As in
// Percolator, a transaction locks each key with an intent, which also stages the key's next version. One key is the
// primary: turning its pending intent into a commit record commits the transaction. The other keys are secondaries.

/** The most keys of one transaction or atomic read. */
export const TRANSACTION_KEYS_MAX = 100;
/** The most bytes in the values that one transaction writes. */
export const TRANSACTION_BYTES_MAX = 1024 * 1024;

/** The longest that a transaction can make others wait for a key: the limit on how far ahead `overdueAtMs` is. */
export const PATIENCE_MS_MAX = 3_000;
/**
 * The least: half of the default timeout, so that a request still has time to finish after it has waited for the locks
 * of a coordinator that failed.
 */
export const PATIENCE_MS_MIN = 1_000;
/** A lock is held for three steps, and a forward doubles the time of each. */
const PATIENCE_STEPS = 6;
/** An intent of this age has outlasted several attempts to end it, so `kv status` reports it. */
export const STUCK_INTENT_MS = 10_000;

/** A record key in Latin-1, so that it survives JSON. */
export type KeyText = string & { readonly __brand: "KeyText" };

/** What a register stores about a transaction that uses its key (docs/design/019-transactions.md). */
export type Intent = PendingIntent | Ticket | CommitRecord;

interface IntentBase {
  /**
   * The id of the intent on the primary key, which the secondaries' intents repeat. It includes the Paxos ballot that
   * placed it, so a delayed lock request gets another id, and cannot bring back an intent that was released.
   */
  readonly id: string;
  /**
   * After this time, by the proposer's wall clock, an operation that waits for the key ends the transaction. Safety
   * does not depend on it.
   */
  readonly overdueAtMs: number;
  /**
   * All of the transaction's buckets exist in this version of the cluster configuration. So a node that does not know
   * one of them can tell whether the bucket was removed, or its own configuration is too old.
   */
  readonly configVersion: number;
}

/** Locks its key: the value stays as it is until the intent is released. */
export interface PendingIntent extends IntentBase {
  readonly kind: "pending";
  /** Above the key's version. The transaction commits at the highest timestamp of its intents. */
  readonly timestamp: HlcTimestamp;
  /** The key that decides the transaction; undefined on that key itself. */
  readonly primary: KeyText | undefined;
  /** false if the transaction only checks a condition on the key. */
  readonly writes: boolean;
  /**
   * The next version. It is left out where only the lock matters: in record metadata and in responses to transactions.
   */
  readonly staged?: LwwRecord | undefined;
}

/**
 * On a primary key that the transaction increments: says that the transaction is undecided, but locks and stages
 * nothing. The commit step applies the increment, so many transactions can use one counter at a time.
 */
export interface Ticket extends IntentBase {
  readonly kind: "ticket";
  /** When it was placed. The commit step chooses the transaction's timestamp. */
  readonly timestamp: HlcTimestamp;
}

/** The primary's intent after the commit. It stays until every other key has its new version. */
export interface CommitRecord extends IntentBase {
  readonly kind: "committed";
  /** The timestamp of all versions that the transaction writes. */
  readonly timestamp: HlcTimestamp;
  /** The other keys that it writes. */
  readonly secondaries: readonly KeyText[];
}

/** How long to wait for a lock while a step takes this long. A slow cluster is no sign of a failed coordinator. */
export function patienceFor(stepMs: number): number {
  return Math.min(PATIENCE_MS_MAX, Math.max(PATIENCE_MS_MIN, Math.ceil(PATIENCE_STEPS * stepMs)));
}

export function keyTextOf(key: RecordKey): KeyText {
  return latin1Text(key) as KeyText;
}

export function keyOfText(text: KeyText): RecordKey {
  return latin1(text) as RecordKey;
}

/** No other attempt's name starts with it, because those are generated write ids. */
const WIDE_MARKER = "~";
/** Enough for any safe integer in base 36. */
const WIDE_TIME_DIGITS = 11;

/** The name of a wide attempt, which waits for many keys at once. As text, older ones sort first. */
export function wideName(beganAtMs: number, name: string): string {
  const time = Math.floor(beganAtMs).toString(36).padStart(WIDE_TIME_DIGITS, "0");
  return `${WIDE_MARKER}${time}.${name}`;
}

/** Wound-wait: a wide attempt may abort any other, except an older wide one. So the oldest always proceeds. */
export function mayWound(wideId: string, holderId: string): boolean {
  return !holderId.startsWith(WIDE_MARKER) || attemptOf(wideId) < attemptOf(holderId);
}

/** The id without the suffix that the primary's proposer appends: `name/`. */
export function attemptOf(id: string): string {
  return id.slice(0, id.indexOf("/") + 1);
}

/** Whether writes, including a value's expiry, must wait. */
export function locksKey(intent: Intent | undefined): intent is PendingIntent {
  return intent?.kind === "pending";
}

/**
 * Whether the transaction may have committed already, so that the register's version may be outdated. That is possible
 * only on a secondary, because the commit replaces the primary's pending intent.
 */
export function mayHideWrite(intent: Intent | undefined): intent is PendingIntent {
  return intent?.kind === "pending" && intent.writes && intent.primary !== undefined;
}

export function withoutStaged(intent: Intent): Intent {
  return intent.kind === "pending" ? { ...intent, staged: undefined } : intent;
}

const KIND_CHECK = 1;
const KIND_WRITE = 2;
const KIND_COMMITTED = 3;
const KIND_TICKET = 4;

/**
 *     kind, 1 | length, 1 | id | overdue at, 8 | configuration version, 4 | timestamp, 8 |
 *     count, 1 | for each key: (length, 2 | key) | length, 4 | staged record
 *
 * Numbers are sizes in bytes. The keys are a commit record's secondaries, or a secondary's one primary. The last length
 * is 0 if nothing is staged.
 */
export function writeIntent(writer: ByteWriter, intent: Intent): void {
  writer.u8(kindByteOf(intent));
  writer.shortText(intent.id);
  writer.u64(intent.overdueAtMs);
  writer.u32(intent.configVersion);
  writer.u64(intent.timestamp);
  writeKeyTexts(writer, keysIn(intent));
  const staged = intent.kind === "pending" ? intent.staged : undefined;
  writer.u32(staged?.bytes.length ?? 0);
  if (staged !== undefined) writer.bytes(staged.bytes);
}

export function writeKeyTexts(writer: ByteWriter, keys: readonly KeyText[]): void {
  writer.u8(keys.length);
  for (const key of keys) {
    writer.u16(key.length);
    writer.text(key);
  }
}

export function readKeyTexts(reader: ByteReader): readonly KeyText[] {
  const count = reader.u8();
  // The first `push` would reserve space for 17 keys.
  const keys = count === 0 ? [] : [reader.text(reader.u16()) as KeyText];
  while (keys.length < count) keys.push(reader.text(reader.u16()) as KeyText);
  return keys;
}

/** The size of what {@link writeIntent} writes. The terms are in the order of its layout. */
export function intentBytes(intent: Intent): number {
  const staged = intent.kind === "pending" ? (intent.staged?.bytes.length ?? 0) : 0;
  const keys = keysIn(intent).reduce((sum, key) => sum + 2 + key.length, 0);
  return 1 + 1 + intent.id.length + 8 + 4 + 8 + 1 + keys + 4 + staged;
}

function kindByteOf(intent: Intent): number {
  if (intent.kind === "committed") return KIND_COMMITTED;
  if (intent.kind === "ticket") return KIND_TICKET;
  return intent.writes ? KIND_WRITE : KIND_CHECK;
}

function keysIn(intent: Intent): readonly KeyText[] {
  if (intent.kind === "committed") return intent.secondaries;
  return intent.kind === "ticket" || intent.primary === undefined ? [] : [intent.primary];
}

/** Reads what follows the byte `kind`. @throws DecodeError */
export function readIntent(
  kind: number,
  reader: ByteReader,
  decode: (bytes: Uint8Array) => LwwRecord,
): Intent {
  const id = reader.shortText();
  const overdueAtMs = reader.u64();
  const configVersion = reader.u32();
  const timestamp = reader.u64() as HlcTimestamp;
  const keys = readKeyTexts(reader);
  const length = reader.u32();
  const bytes = length === 0 ? EMPTY_BYTES : reader.bytes(length);
  if (kind === KIND_COMMITTED)
    return { kind: "committed", id, overdueAtMs, configVersion, timestamp, secondaries: keys };
  if (kind === KIND_TICKET) return { kind: "ticket", id, overdueAtMs, configVersion, timestamp };
  if (kind !== KIND_CHECK && kind !== KIND_WRITE) throw new DecodeError("unknown kind of intent");
  const staged = bytes.length === 0 ? undefined : decode(bytes);
  const primary = keys[0];
  const writes = kind === KIND_WRITE;
  return { kind: "pending", id, overdueAtMs, configVersion, timestamp, primary, writes, staged };
}
