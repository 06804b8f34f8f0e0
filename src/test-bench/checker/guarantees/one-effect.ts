import { Evidence } from "../evidence.ts";
import type { Finding, History, Operation } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { LogicalWrite } from "../indexed/logical-writes.ts";
import { queriesFrom } from "../indexed/version-history.ts";
import { quoted, wording } from "../wording.ts";

/**
 * Retries are idempotent, however many other writes came in between.
 *
 * - In a `strong` bucket all attempts of a write together have one timestamp.
 * - In other buckets, an attempt that is called after a W quorum has acknowledged another one gets no timestamp of its
 *   own. `no-late-effect` checks the attempts that were called earlier.
 */
export function oneEffect(history: History): Finding {
  const evidence = new Evidence("one-effect");
  for (const [key, writes] of indexed(history).writes) {
    for (const write of writes.values()) {
      if (write.effective.length < 2) continue;
      if (write.isStrong) checkStrong(key, write, evidence);
      else checkLww(key, write, evidence);
    }
  }
  return evidence.finding();
}

function checkStrong(key: string, write: LogicalWrite, evidence: Evidence): void {
  evidence.examine(write.effective.length - 1);
  const timestamps = [...write.timestamps].filter((it) => it !== undefined);
  if (timestamps.length < 2) return;
  evidence.violation(
    key,
    write.effective,
    () =>
      `${quoted(write.id)} took effect more than once, with timestamps ${timestamps.join(", ")}: ` +
      `${write.effective.map((it) => wording(it)).join(", ")}.`,
  );
}

function checkLww(key: string, write: LogicalWrite, evidence: Evidence): void {
  const recognised = write.effective.filter((retry) => mustRecognise(write, retry));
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

/** Whether the attempt is certain to find that the write has been acknowledged. */
function mustRecognise(write: LogicalWrite, retry: Operation): boolean {
  return write.effective.some(
    (acked) =>
      acked.outcome === "ok" &&
      acked.durability === "sync" &&
      (acked.end ?? Infinity) < retry.call &&
      acked.w >= queriesFrom(retry),
  );
}
