import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import { missedWrites, type MissedWrite } from "../searches/missed-writes.ts";
import { wording } from "../wording.ts";

/**
 * Read after write: a get called after a write was acknowledged returns that write or something
 * that supersedes it. What it returns is too old
 *
 * - by real time, if it was acknowledged before that write was called. (A regular register of many
 *   writers may not return it: Shao, Welch, Pierce and Lee, "Multiwriter consistency conditions for
 *   shared memory registers", SIAM J. Comput. 40(1), 2011.) "Nothing" is always too old;
 * - by timestamps, where responses had them, if its timestamp is smaller.
 *
 * The guarantee holds between one get and one write if R + W > N for the R of the get and the W of the write.
 * It is not enough that each satisfies this with the bucket's default for the other size: their quorums may still
 * not overlap. A get may miss a write with `async` durability, because a power loss can lose it and a
 * history does not record power losses.
 */
export function regular(history: History): Finding {
  const evidence = new Evidence("regular");
  for (const key of indexed(history).keys.values()) checkKey(key, evidence);
  return evidence.finding();
}

function checkKey(key: KeyHistory, evidence: Evidence): void {
  evidence.examine(key.reads.length);
  for (const missed of missedWrites(key.readsByCall, key.acknowledgements)) {
    if (missed.older === "by-times") tooOldByTimes(key, missed, evidence);
    else tooOldByTimestamp(key, missed, evidence);
  }
}

function tooOldByTimes(
  key: KeyHistory,
  { read: { operation, version }, write: { by: write } }: MissedWrite,
  evidence: Evidence,
): void {
  if (version === key.nothing) {
    evidence.violation(
      key.key,
      [write, operation],
      () =>
        `${wording(operation)} was called after a write had been acknowledged: ${wording(write)}.`,
    );
    return;
  }
  evidence.violation(
    key.key,
    [version.ackedBy, write, operation],
    () =>
      `${wording(operation)} is stale: the write that it returned, ${wording(version.ackedBy)}, had been ` +
      `acknowledged before ${wording(write)} was called, which was acknowledged before the get was called.`,
  );
}

function tooOldByTimestamp(
  key: KeyHistory,
  { read: { operation, version }, write }: MissedWrite,
  evidence: Evidence,
): void {
  const timestamp = operation.timestamp ?? version.timestamp;
  evidence.violation(
    key.key,
    [write.by, operation],
    () =>
      `${wording(operation)} is stale: ${wording(write.by)} had been acknowledged before the get was called, ` +
      `and has a newer timestamp (${write.version.timestamp} versus ${timestamp}).`,
  );
}
