import { Evidence } from "../evidence.ts";
import { RECENT_MAX, RECENT_TIMESTAMPS } from "../searches/evicted-attempts.ts";
import type { Finding, History, Operation } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { LogicalWrite, WritesOfKey } from "../indexed/logical-writes.ts";
import { queriesFrom } from "../indexed/version-history.ts";
import { quoted, wording } from "../wording.ts";

/**
 * Retries are idempotent as long as the record retains the write id. An attempt that is called after a W quorum has
 * acknowledged another attempt of the same write finds that attempt, and returns its timestamp instead of getting a
 * new one. So every timestamp of a write belongs to an attempt that was called before the first acknowledgement, or
 * after the write id may have been evicted.
 */
export function oneEffect(history: History): Finding {
  const evidence = new Evidence("one-effect");
  for (const [key, writes] of indexed(history).writes) {
    const ofKey = new Window(writes);
    for (const write of writes.values()) checkWrite(key, { write, ofKey, evidence });
  }
  return evidence.finding();
}

function checkWrite(
  key: string,
  { write, ofKey, evidence }: { write: LogicalWrite; ofKey: Window; evidence: Evidence },
): void {
  if (write.effective.length < 2) return;
  const recognised = write.effective.filter((retry) => ofKey.recognises(write, retry));
  if (recognised.length === 0) return;
  evidence.examine(recognised.length);
  for (const timestamp of write.timestamps) {
    if (timestamp === undefined) continue;
    const suspects = [...write.timestampedBy(timestamp), ...write.withoutTimestamp];
    // An attempt that was not certain to find the acknowledged one may have been assigned this timestamp: no violation.
    if (suspects.length === 0 || suspects.some((it) => !recognised.includes(it))) continue;
    evidence.violation(
      key,
      [...write.effective],
      () =>
        `${quoted(write.id)} took effect again, with timestamp ${timestamp}, by ${wording(suspects[0])}, although it ` +
        `had been acknowledged: ${write.effective
          .filter((it) => it.outcome === "ok")
          .map((it) => wording(it))
          .join(", ")}.`,
    );
  }
}

/** The deduplication window of one key: which write ids its records must still retain, judging by its writes. */
class Window {
  readonly #others: readonly (readonly [LogicalWrite, Operation])[];
  readonly #newest: number;

  constructor(writes: WritesOfKey) {
    const others: (readonly [LogicalWrite, Operation])[] = [];
    let newest = -Infinity;
    for (const write of writes.values()) {
      for (const attempt of write.effective) others.push([write, attempt]);
      for (const timestamp of write.timestamps) newest = Math.max(newest, timestamp ?? -Infinity);
    }
    this.#others = others;
    this.#newest = newest;
  }

  /** Whether the attempt is certain to find that the write has been acknowledged. */
  recognises(write: LogicalWrite, retry: Operation): boolean {
    return write.effective.some(
      (acked) =>
        acked.outcome === "ok" &&
        acked.durability === "sync" &&
        (acked.end ?? Infinity) < retry.call &&
        acked.w >= queriesFrom(retry) &&
        this.#remembers(write, { acked, until: retry.end ?? Infinity }),
    );
  }

  /**
   * Whether too few newer writes can exist by `until` to evict the acknowledged one. Writes with an equal timestamp count
   * as newer, because the hash of the write id breaks the tie.
   */
  #remembers(write: LogicalWrite, { acked, until }: { acked: Operation; until: number }): boolean {
    const { timestamp } = acked;
    if (timestamp === undefined || this.#newest - timestamp > RECENT_TIMESTAMPS) return false;
    let above = 0;
    for (const [other, { timestamp: theirs, call }] of this.#others) {
      if (other === write || call > until || (theirs !== undefined && theirs < timestamp)) continue;
      above += 1;
      if (above >= RECENT_MAX) return false;
    }
    return true;
  }
}
