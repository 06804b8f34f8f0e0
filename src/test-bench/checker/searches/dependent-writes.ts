import type { Evidence } from "../evidence.ts";
import type { Operation } from "../history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import { Peaks } from "./peaks.ts";
import { isAmbiguous, type VersionHistory } from "../indexed/version-history.ts";
import { quoted, wording } from "../wording.ts";

/** A version that a process knows of once an operation of its own has ended. */
export interface Known {
  readonly version: VersionHistory;
  readonly by: Operation;
  /** How many replicas hold it, or something newer, by then. */
  readonly reach: number;
}

/** What one process knew of one key, and what it wrote to it. */
export interface Steps {
  /** In the order of the ends. */
  readonly known: readonly Known[];
  /** In the order of the calls. */
  readonly wrote: readonly VersionHistory[];
}

/**
 * Checks that what a process writes is newer than what it knew when it called the write. This must hold
 * if the write's timestamp query phase had to reach one of the `reach` replicas. A violation can show
 *
 * - in the timestamps;
 * - in the gets of any client, which never return the known version after the newer one was seen;
 * - in what the replicas hold in the end.
 *
 * A write that is attempted again counts as called with its first attempt. The retry may find the
 * effect of that attempt, which is then older than what the process has learned since.
 */
export function checkDependentWrites(key: KeyHistory, steps: Steps, evidence: Evidence): void {
  const { wrote } = steps;
  const known = steps.known.filter(isUsable);
  const [first] = known;
  if (first === undefined || wrote.length === 0) return;
  evidence.examine(wrote.filter(({ call }) => endOf(first) < call).length);
  const before = evidence.violations;
  checkTimestamps(key, { known, wrote }, evidence);
  if (evidence.violations > before) return;
  checkSeen(key, { known, wrote }, evidence);
  checkFinal(key, { known, wrote }, evidence);
}

/** A version that was read before any client can have written it is left to `unwritten`. */
function isUsable({ version, by }: Known): boolean {
  return version.sync && !isAmbiguous(version) && version.call <= (by.end ?? Infinity);
}

function checkTimestamps(key: KeyHistory, { known, wrote }: Steps, evidence: Evidence): void {
  const timestamps = new Peaks<Known>();
  let next = 0;
  for (const written of wrote) {
    for (let it = known[next]; it !== undefined; it = known[++next]) {
      if (!(endOf(it) < written.call)) break;
      const timestamp = it.by.timestamp ?? it.version.timestamp;
      if (timestamp !== undefined)
        timestamps.note({ reach: it.reach, threshold: 0 }, timestamp, it);
    }
    const greatest = timestamps.highest({ reach: written.queriesFrom, threshold: Infinity });
    if (greatest === undefined || greatest.height < (written.timestamp ?? Infinity)) continue;
    evidence.violation(
      key.key,
      [greatest.by.by, written.attempted, written.timestampedBy],
      () =>
        `${follows(greatest.by, written)}, but its timestamp, ${written.timestamp}, is not above ` +
        `${greatest.height}.`,
    );
  }
}

/**
 * Goes from the last known version back. `first` keeps, of the writes called after the known
 * version, the one seen first.
 */
function checkSeen(key: KeyHistory, { known, wrote }: Steps, evidence: Evidence): void {
  const first = new Peaks<VersionHistory>();
  let next = wrote.length - 1;
  for (const it of known.toReversed()) {
    for (let written = wrote[next]; written !== undefined; written = wrote[--next]) {
      if (!(endOf(it) < written.call)) break;
      const { firstEnd } = written.seen;
      if (!written.sync || firstEnd === Infinity) continue;
      first.note({ reach: 0, threshold: written.queriesFrom }, -firstEnd, written);
    }
    const written = first.highest({ reach: 0, threshold: it.reach })?.by;
    const { lastCall, lastCalled } = it.version.seen;
    if (written === undefined || !(written.seen.firstEnd < lastCall)) continue;
    evidence.violation(
      key.key,
      [it.by, written.attempted, written.seen.firstEnded, lastCalled],
      () =>
        `${follows(it, written)}, but the older version was read after it: ` +
        `${wording(written.seen.firstEnded)}, then ${wording(lastCalled)}.`,
    );
  }
}

function checkFinal(key: KeyHistory, { known, wrote }: Steps, evidence: Evidence): void {
  const { final } = key;
  const last = known.find(({ version }) => version === final?.version);
  if (final === undefined || last === undefined) return;
  const lost = wrote.find(
    (it) =>
      it.sync && it.ackedBy !== undefined && endOf(last) < it.call && last.reach >= it.queriesFrom,
  );
  if (lost === undefined) return;
  evidence.violation(
    key.key,
    [last.by, lost.ackedBy],
    () =>
      `${follows(last, lost)}, but replica ${final.node} holds ${quoted(final.version.id)} at the end, ` +
      `and no replica holds anything newer.`,
  );
}

function follows({ by }: Known, written: VersionHistory): string {
  return `${wording(written.attempted)} was called after ${wording(by)} had ended in the same process`;
}

function endOf({ by }: Known): number {
  return by.end ?? Infinity;
}
