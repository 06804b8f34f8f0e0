import { closeUnknown } from "./close-unknown.ts";
import { Evidence } from "../evidence.ts";
import type { Finding, History, Operation } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import { isAmbiguous, type VersionHistory } from "../indexed/version-history.ts";
import { localConflict, minimalConflict } from "./minimal-conflict.ts";
import { observedBy } from "./subhistories.ts";
import { linearize, STEPS_MAX, type SearchOptions } from "./wgl.ts";
import { quoted, wording } from "../wording.ts";
import { conflictsOf, emptyZone, widen, type Conflict, type Zone } from "../indexed/zones.ts";
import { precedenceText } from "../searches/read-order.ts";

/** A sentence names at most this many operations; the violation has all of them. */
const NAMED_MAX = 6;
/** With plain values, a key's step limit is this divided by its operations: each step may store a set of them. */
const PLAIN_SEARCH_BITS = 4e9;
const PLAIN_STEPS_MAX = 3_000_000;

/**
 * Each key is a linearizable register: all its operations, of all clients, fit one order that respects
 * real time. In this order every get returns the version written last, and every conditional write directly follows
 * the version that it required, or failed on the version that it found. `lww` buckets do not guarantee this.
 *
 * Keys are independent (linearizability is local: Herlihy and Wing, TOPLAS 12(3), 1990). If every version was written
 * once, the zone test (`zones.ts`) decides in O(n log n). All attempts of a write to a `strong` bucket are one write, from
 * the first call to the first acknowledgement. In other histories, if attempts share a version and no timestamp is known,
 * each may have taken effect, so a bounded search (`wgl.ts`) decides, or gives up with `unknown`. The search is also used for
 * conditional writes, because conditions constrain the order beyond real time.
 *
 * A violation holds a minimal set of conflicting operations, with the writes that they read (`minimal-conflict.ts`).
 */
export function linearizableRegister(history: History, options: SearchOptions = {}): Finding {
  const evidence = new Evidence("linearizable-register");
  for (const key of indexed(history).keys.values()) {
    evidence.examine(key.operations.length);
    if (isConditional(key) || [...key.versions.values()].some(isAmbiguous)) {
      searchOrder(key.key, operationsOf(key), { options, evidence });
    } else checkZones(key, evidence);
  }
  return evidence.finding();
}

/** The same check for a history whose writes are identified only by their values, which may repeat. */
export function linearizableValues({ operations }: History): Finding {
  const evidence = new Evidence("linearizable-register");
  evidence.examine(operations.length);
  for (const [key, ofKey] of Map.groupBy(operations, (it) => it.key)) {
    const affordable = Math.min(PLAIN_STEPS_MAX, Math.floor(PLAIN_SEARCH_BITS / ofKey.length));
    const options = { plainValues: true, stepsMax: Math.max(STEPS_MAX, affordable) };
    searchOrder(key, ofKey, { options, evidence });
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
  if (evidence.isFull) return;
  const candidates = [one, other].flatMap(({ version: id, firstEnded, lastCalled }) => {
    const version = id === undefined ? key.nothing : key.version(id);
    const reads = [...new Set([firstEnded, lastCalled])].flatMap((it) =>
      it?.kind === "get" ? [it] : [],
    );
    return [...singleWrite(version), ...reads];
  });
  const { operations } = minimalConflict(candidates, {});
  const [first, second] = [zoneIn(operations, one.version), zoneIn(operations, other.version)];
  evidence.violation(key.key, operations, () =>
    conflictsOf([first, second]).length === 0
      ? unplaceable(operations)
      : `Neither ${quoted(one.version)} nor ${quoted(other.version)} can have been written first: ` +
        `${precedenceText(first, second)}, and ${precedenceText(second, first)}.`,
  );
}

/** The zone that a version has among these operations alone. */
function zoneIn(operations: readonly Operation[], version: string | undefined): Zone {
  const zone = emptyZone(version);
  if (version === undefined) zone.firstEnd = -Infinity;
  for (const operation of operations) if (operation.version === version) widen(zone, operation);
  return zone;
}

function searchOrder(
  key: string,
  all: readonly Operation[],
  { options, evidence }: { options: SearchOptions; evidence: Evidence },
): void {
  const { verdict } = linearize(closeUnknown(all, options), options);
  if (verdict === "true" || evidence.isFull) return;
  // Other keys reach the step limit rarely, because their timestamps suggest an order.
  if (verdict === "unknown" && options.plainValues !== true) return evidence.undecided();
  const conflict =
    verdict === "false" ? minimalConflict(all, options) : localConflict(all, options);
  if (conflict === undefined) return evidence.undecided();
  const { operations, isMinimal } = conflict;
  const caveat = isMinimal ? "" : " The search for a smaller set reached its step limit.";
  evidence.violation(key, operations, () => `${unplaceable(operations)}${caveat}`);
}

function unplaceable(operations: readonly Operation[]): string {
  const last = lastObserver(operations);
  const others = operations.filter((it) => it !== last);
  if (others.length === 0)
    return `No linearization can place ${wording(last)}: no write explains it.`;
  const named = others.slice(-NAMED_MAX).map(wording);
  if (others.length > NAMED_MAX) named.unshift(`${others.length - NAMED_MAX} earlier operations`);
  return `No linearization can place ${wording(last)} together with ${named.join(" and ")}.`;
}

/** The read or conditional write that ended last: with its response, the operations became a conflict. */
export function lastObserver(operations: readonly Operation[]): Operation | undefined {
  return operations
    .filter((it) => observedBy(it) !== undefined && it.outcome !== "unknown")
    .toSorted((a, b) => (a.end ?? a.call) - (b.end ?? b.call))
    .at(-1);
}

/**
 * The operations on a key, for the search. A version that was written once stands as one write, whichever
 * attempt wrote it.
 */
function operationsOf(key: KeyHistory): readonly Operation[] {
  const writes = [...key.versions.values()].flatMap((version) => {
    if (isAmbiguous(version)) return version.attempts.map(asWrite);
    // A write that had no effect is evidence if its version was seen nevertheless.
    if (version.written === undefined)
      return version.attempts.filter((it) => it.found === undefined);
    return singleWrite(version);
  });
  const reads = key.reads.map(({ operation }) => operation);
  const looks = key.unmet.map((it): Operation => ({ ...it, outcome: "not-applied" }));
  return [...writes, ...reads, ...looks];
}

/** All attempts at a version that was written once, as one write. */
function singleWrite(version: VersionHistory): readonly Operation[] {
  const { written, call, ackedAt } = version;
  if (written === undefined) return [];
  const isAcked = ackedAt < Infinity;
  const end = isAcked ? ackedAt : undefined;
  const outcome = isAcked ? "ok" : "unknown";
  const { expiresAt } = version.ackedBy ?? written;
  const { timestamp } = version;
  return [{ ...asWrite(written), call, end, outcome, timestamp, expiresAt }];
}

/** The write without `found`, which becomes a separate read-only operation. */
function asWrite(operation: Operation): Operation {
  return operation.found === undefined ? operation : { ...operation, found: undefined };
}
