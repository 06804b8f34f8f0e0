import { closeUnknown } from "./close-unknown.ts";
import { Evidence } from "../evidence.ts";
import { evictedAttempts } from "../searches/evicted-attempts.ts";
import type { Finding, History, Operation } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import { isAmbiguous } from "../indexed/version-history.ts";
import type { VersionHistory } from "../indexed/version-history.ts";
import { linearize } from "./wgl.ts";
import type { SearchOptions } from "./wgl.ts";
import { quoted, wording } from "../wording.ts";
import { conflictsOf, emptyZone, widen } from "../indexed/zones.ts";
import type { Conflict, Zone } from "../indexed/zones.ts";

/**
 * Each key is a linearizable register: all its operations, of all clients, fit one order that respects
 * real time. In this order every get returns the version written last, and every conditional write directly follows
 * the version that it required, or failed on the version that it found. `lww` buckets do not guarantee this.
 *
 * Keys are independent (linearizability is local: Herlihy and Wing, TOPLAS 12(3), 1990). If every version was written
 * once, the zone test (`zones.ts`) decides in O(n log n). A version whose attempts all returned the same timestamp was
 * also written once: the retries were deduplicated. If attempts share a version and no timestamp is known, each may
 * have taken effect, so a bounded search (`wgl.ts`) decides, or gives up with `unknown`. The search is also used for
 * conditional writes, because conditions constrain the order beyond real time.
 */
export function linearizableRegister(history: History, options: SearchOptions = {}): Finding {
  const evidence = new Evidence("linearizable-register");
  for (const key of indexed(history).keys.values()) {
    evidence.examine(key.operations.length);
    if (isConditional(key) || [...key.versions.values()].some(isAmbiguous)) {
      searchOrder(key, options, evidence);
    } else checkZones(key, evidence);
  }
  return evidence.finding();
}

function isConditional({ operations }: KeyHistory): boolean {
  return operations.some(({ condition }) => condition !== undefined);
}

function checkZones(key: KeyHistory, evidence: Evidence): void {
  const zones: Zone[] = [];
  if (key.nothing.reads.length > 0) zones.push(zoneOf(key.nothing));
  for (const version of key.versions.values()) {
    if (version.reads.length > 0 && !readAfterCall(key, version, evidence)) continue;
    // A version that was neither read nor acknowledged has no end, and so conflicts with nothing.
    zones.push(zoneOf(version));
  }
  for (const conflict of conflictsOf(zones)) noOrder(key, conflict, evidence);
}

/** Returns false, and notes a violation, if a get returned the version before it was written, or if it never was. */
function readAfterCall(key: KeyHistory, version: VersionHistory, evidence: Evidence): boolean {
  const early =
    version.effective === 0
      ? version.reads[0]
      : version.reads.find((read) => (read.end ?? Infinity) < version.call);
  if (early === undefined) return true;
  evidence.violation(
    key.key,
    [version.attempted, early],
    () => `${wording(early)} cannot have been written by then: ${wording(version.attempted)}.`,
  );
  return false;
}

/**
 * The zone of the write and all gets that returned it. The acknowledgement closes the write. Without
 * one the first of the gets does (see `closeUnknown`), which gives the same `firstEnd`.
 */
function zoneOf(version: VersionHistory): Zone {
  const zone = emptyZone(version.id);
  if (version.written === undefined) zone.firstEnd = version.ackedAt;
  else widen(zone, version.written, version.ackedAt);
  for (const read of version.reads) widen(zone, read);
  return zone;
}

function noOrder(key: KeyHistory, { one, other }: Conflict, evidence: Evidence): void {
  evidence.violation(
    key.key,
    [one.firstEnded, other.lastCalled, other.firstEnded, one.lastCalled],
    () =>
      `Neither ${quoted(one.version)} nor ${quoted(other.version)} can have been written first: ` +
      `${leads(one, other)}, and ${leads(other, one)}.`,
  );
}

function leads(one: Zone, other: Zone): string {
  if (one.firstEnded === undefined) return "an unwritten key comes before every write";
  return `${wording(one.firstEnded)} ended before ${wording(other.lastCalled)} was called`;
}

function searchOrder(key: KeyHistory, options: SearchOptions, evidence: Evidence): void {
  const { verdict, stuck } = linearize(closeUnknown(operationsOf(key)), options);
  if (verdict === "unknown") evidence.undecided();
  if (verdict !== "false") return;
  evidence.violation(key.key, [stuck], () => `No linearization can place ${wording(stuck)}.`);
}

/**
 * The operations on a key, for the search. A version that was written once stands as one write, whichever
 * attempt wrote it, followed by those of its attempts that may have taken effect before their write id was evicted.
 */
function operationsOf(key: KeyHistory): readonly Operation[] {
  const writes = [...key.versions.values()].flatMap((version) => {
    if (isAmbiguous(version)) return version.attempts.map(asWrite);
    const { written, call, ackedAt } = version;
    if (written === undefined) return [];
    const isAcked = ackedAt < Infinity;
    const end = isAcked ? ackedAt : undefined;
    const outcome = isAcked ? "ok" : "unknown";
    const { expiresAt } = version.ackedBy ?? written;
    const { stamp } = version;
    const write = { ...asWrite(written), call, end, outcome, stamp, expiresAt } as const;
    // They get no version: their only observable effect is that the key held nothing.
    const earlier = evictedAttempts(version, key).map((it) => ({ ...it, version: undefined }));
    return [write, ...earlier.map(asWrite)];
  });
  const reads = key.reads.map(({ operation }) => operation);
  const looks = key.unmet.map((it): Operation => ({ ...it, outcome: "not-applied" }));
  return [...writes, ...reads, ...looks];
}

/** The write without `found`, which becomes a separate read-only operation. */
function asWrite(operation: Operation): Operation {
  return operation.found === undefined ? operation : { ...operation, found: undefined };
}
