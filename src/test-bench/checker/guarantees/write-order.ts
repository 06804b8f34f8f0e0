import { Evidence } from "../evidence.ts";
import type { Finding, History, Operation } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import type { LogicalWrite } from "../indexed/logical-writes.ts";
import { Peaks } from "../searches/peaks.ts";
import { precedes, type VersionHistory } from "../indexed/version-history.ts";
import { quoted, wording } from "../wording.ts";

/**
 * Writes to one key that do not overlap in time are ordered as they happened, regardless of clock skew.
 *
 * - A write that was called after another was acknowledged has the greater timestamp, wherever both
 *   timestamps are known, even if only from a get. (Its timestamp is assigned after the timestamp query phase,
 *   so this holds even if it was never acknowledged.)
 * - The replicas' final version was not acknowledged before another acknowledged write was called.
 * - An attempt gets one timestamp, so a write has no more timestamps than attempts. Otherwise reads could see v, z, v.
 */
export function writeOrder(history: History): Finding {
  const evidence = new Evidence("write-order");
  const { keys, writes } = indexed(history);
  for (const key of keys.values()) {
    checkTimestamps(key, evidence);
    checkFinal(key, evidence);
    for (const version of key.versions.values()) checkOneTimestamp(key, version, evidence);
  }
  for (const [key, ofKey] of writes) {
    for (const write of ofKey.values()) checkAssignedOnce(key, write, evidence);
  }
  return evidence.finding();
}

function checkTimestamps(key: KeyHistory, evidence: Evidence): void {
  const { acknowledgements } = key;
  const timestamped = [...key.versions.values()].filter((it) => it.timestamp !== undefined);
  timestamped.sort((a, b) => a.call - b.call);
  const timestamps = new Peaks<Operation>();
  let next = 0;
  for (const version of timestamped) {
    for (let ack = acknowledgements[next]; ack !== undefined; ack = acknowledgements[++next]) {
      const { by, version: earlier } = ack;
      if (!((by.end ?? Infinity) < version.call)) break;
      if (earlier.timestamp !== undefined)
        timestamps.note({ reach: by.w, threshold: 0 }, earlier.timestamp, by);
    }
    evidence.examine();
    const greatest = timestamps.highest({ reach: version.queriesFrom, threshold: Infinity });
    if (greatest === undefined || greatest.height < (version.timestamp ?? Infinity)) continue;
    const { by: earlier, height: timestamp } = greatest;
    evidence.violation(
      key.key,
      [earlier, version.attempted, version.timestampedBy],
      () =>
        `${wording(earlier)} had been acknowledged with timestamp ${timestamp} before ` +
        `${wording(version.attempted)} was called, but the later timestamp is not greater: ${version.timestamp}.`,
    );
  }
}

function checkFinal(key: KeyHistory, evidence: Evidence): void {
  const { final } = key;
  if (final === undefined) return;
  const overwritten = key.acknowledged.find((later) => precedes(final.version, later));
  if (overwritten === undefined) return;
  evidence.violation(
    key.key,
    [final.version.ackedBy, overwritten.ackedBy],
    () =>
      `Replica ${final.node} holds ${quoted(final.version.id)} at the end: ${wording(final.version.ackedBy)} had been ` +
      `acknowledged before ${wording(overwritten.ackedBy)} was called.`,
  );
}

function checkOneTimestamp(key: KeyHistory, version: VersionHistory, evidence: Evidence): void {
  const { timestamp, timestampedBy } = version;
  if (timestamp === undefined) return;
  const differs = (it: { readonly timestamp: number | undefined }): boolean =>
    it.timestamp !== undefined && it.timestamp !== timestamp;
  const other = version.attempts.find(differs) ?? version.reads.find(differs);
  const stored = key.finals.find((it) => it.version === version && differs(it.record));
  if (other === undefined && stored === undefined) return;
  evidence.violation(
    key.key,
    [timestampedBy, other],
    () =>
      `${quoted(version.id)} has two timestamps: ${timestamp} (${wording(timestampedBy)}) and ` +
      (other === undefined
        ? `${stored?.record.timestamp} at replica ${stored?.node}.`
        : `${wording(other)}.`),
  );
}

/** Checks a write that was retried. Rejected attempts are left to `outcome-honesty`. */
function checkAssignedOnce(key: string, write: LogicalWrite, evidence: Evidence): void {
  const { attempts, effective, unclaimed, withoutTimestamp } = write;
  if (attempts.length < 2 || effective.length === 0 || unclaimed.length <= withoutTimestamp.length)
    return;
  evidence.violation(
    key,
    attempts,
    () =>
      `${quoted(write.id)} has more timestamps than attempts: ${unclaimed.join(", ")} besides ` +
      `those of ${attempts.map((it) => wording(it)).join(", ")}.`,
  );
}
