import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { FinalRecord, KeyHistory } from "../indexed/key-history.ts";
import { precedes, type Read, type VersionHistory } from "../indexed/version-history.ts";
import { missedWrites } from "../searches/missed-writes.ts";
import { quoted, wording } from "../wording.ts";

/**
 * A version never comes back once an acknowledged write has overwritten or deleted it and a get has seen it gone. No
 * get whose quorum overlaps that write returns it, and no replica stores it at the end, not even one that missed a
 * delete. `regular` reports these gets too; this checker isolates those that a lagging replica cannot explain.
 */
export function noResurrection(history: History): Finding {
  const evidence = new Evidence("no-resurrection");
  for (const key of indexed(history).keys.values()) {
    evidence.examine(key.reads.length + key.finals.length);
    checkGets(key, evidence);
    for (const final of key.finals) checkFinal(key, final, evidence);
  }
  return evidence.finding();
}

function checkGets(key: KeyHistory, evidence: Evidence): void {
  const firstReadsWithout = new Map<VersionHistory, Read | undefined>();
  for (const { read, write } of missedWrites(key.readsByCall, key.acknowledgements)) {
    // A store that stays stale fails thousands of reads; stop once enough violations are recorded.
    if (evidence.isFull) return;
    const { operation, version } = read;
    if (version === key.nothing) continue;
    const readWithout = firstReadsWithout.getOrInsertComputed(version, () =>
      firstReadWithout(key, version),
    );
    if (readWithout === undefined || !(endOf(readWithout) < operation.call)) continue;
    evidence.violation(
      key.key,
      [version.attempted, write.by, readWithout.operation, operation],
      () =>
        `${quoted(version.id)} came back: ${wording(write.by)} overwrote it and was acknowledged, ` +
        `${wording(readWithout.operation)} no longer saw it, but ${wording(operation)} does.`,
    );
  }
}

function checkFinal(key: KeyHistory, { node, record, version }: FinalRecord, evidence: Evidence) {
  const removed = key.acknowledged.find((it) => isOlder(version, it));
  if (removed === undefined) return;
  const readWithout = firstReadWithout(key, version);
  if (readWithout === undefined || endOf(readWithout) === Infinity) return;
  evidence.violation(
    key.key,
    [version.attempted, removed.ackedBy, readWithout.operation],
    () =>
      `Replica ${node} holds ${quoted(record.version)} at the end: ${wording(removed.ackedBy)} overwrote it and was acknowledged, ` +
      `and ${wording(readWithout.operation)} no longer saw it.`,
  );
}

/** Among the gets that saw something newer, or nothing any more, the one that ended first. */
function firstReadWithout(key: KeyHistory, version: VersionHistory): Read | undefined {
  const existed = Math.min(version.ackedAt, version.seen.firstEnd);
  return key.readsByEnd.find((it) =>
    it.version === key.nothing ? existed < it.operation.call : isOlder(version, it.version),
  );
}

function endOf({ operation: { end = Infinity } }: Read): number {
  return end;
}

function isOlder(one: VersionHistory, other: VersionHistory): boolean {
  if (one === other) return false;
  if (one.timestamp !== undefined && other.timestamp !== undefined)
    return one.timestamp < other.timestamp;
  return one.sync && precedes(one, other);
}
