import type { RecordKey } from "../../../../core/record-key.ts";
import { keyTextOf, type KeyText } from "../../../../core/version/strong/intent.ts";
import type { Clock, Instant } from "../../../../ports/clock.ts";
import type { OpenIntents } from "./open-intents.ts";

/** A log that nobody has read for this long is dropped, so a killed backup leaves nothing behind. */
const IDLE_MS_MAX = 60_000;
/** Beyond this, the oldest entries are dropped. A reader that still needed them is told so. */
const LOG_BYTES_MAX = 16 * 1024 * 1024;
const PAGE_BYTES_MAX = 256 * 1024;
const ENTRY_OVERHEAD_BYTES = 32;

export interface LogPosition {
  /** Differs after a restart, and after the log was dropped. */
  readonly id: string;
  readonly next: number;
}

export interface LogPage {
  readonly keys: readonly KeyText[];
  readonly position: LogPosition;
}

interface Log {
  readonly id: string;
  readonly keys: KeyText[];
  /** The keys appended since the last read. Every reader will get these, so they are not appended again. */
  readonly unread: Set<KeyText>;
  /** The number of `keys[0]`. */
  first: number;
  bytes: number;
}

/**
 * The keys that transactions use on this replica while a backup runs. It is kept only in memory.
 *
 * Invariant: if a page is empty, this replica has no intent, and the reader has got the key of every intent that it
 * has had since `open`, after that intent ended.
 */
export class IntentLog {
  readonly #clock: Clock;
  readonly #intents: OpenIntents;
  #log: Log | undefined;
  #usedAt: Instant = 0;

  constructor(clock: Clock, intents: OpenIntents) {
    this.#clock = clock;
    this.#intents = intents;
  }

  /** To be called for every change of a record, before `OpenIntents.note`. */
  note(key: RecordKey): void {
    if (this.#log === undefined) return;
    if (this.#clock.now() > this.#usedAt + IDLE_MS_MAX) this.#log = undefined;
    else if (this.#intents.has(key)) append(this.#log, key);
  }

  /** @param id unique. It is used unless another reader has opened the log. @returns the end of the log */
  open(id: string): LogPosition {
    const log = (this.#log ??= { id, keys: [], unread: new Set(), first: 0, bytes: 0 });
    this.#markRead(log);
    return { id: log.id, next: log.first + log.keys.length };
  }

  /** @returns undefined if a key since this position may be missing */
  read({ id, next }: LogPosition): LogPage | undefined {
    const log = this.#log;
    if (log?.id !== id || !this.#intents.isComplete) return undefined;
    for (const key of this.#intents.keysUpTo(Infinity)) append(log, key);
    if (next < log.first || next > log.first + log.keys.length) return undefined;
    this.#markRead(log);
    const { keys } = pageOf(log, next - log.first);
    return { keys, position: { id, next: next + keys.length } };
  }

  #markRead(log: Log): void {
    log.unread.clear();
    this.#usedAt = this.#clock.now();
  }
}

function append(log: Log, key: RecordKey): void {
  const text = keyTextOf(key);
  if (log.unread.has(text)) return;
  log.unread.add(text);
  log.keys.push(text);
  log.bytes += text.length + ENTRY_OVERHEAD_BYTES;
  if (log.bytes <= LOG_BYTES_MAX) return;
  const oldest = pageOf(log, 0);
  log.keys.splice(0, oldest.keys.length);
  log.first += oldest.keys.length;
  log.bytes -= oldest.bytes;
  log.unread.clear();
}

function pageOf({ keys }: Log, start: number): Pick<Log, "bytes" | "keys"> {
  let [end, bytes] = [start, 0];
  for (; end < keys.length && bytes < PAGE_BYTES_MAX; end++)
    bytes += (keys[end]?.length ?? 0) + ENTRY_OVERHEAD_BYTES;
  return { keys: keys.slice(start, end), bytes };
}
