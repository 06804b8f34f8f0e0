import { Evidence } from "../evidence.ts";
import type { Finding, History, Operation } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { LogicalWrite } from "../indexed/logical-writes.ts";
import { overwrites } from "../indexed/sibling-history.ts";
import { finalAcknowledgement, queriesFrom } from "../indexed/version-history.ts";
import { quoted, wording } from "../wording.ts";

/** A retried write, and the acknowledgement after which none of its attempts may take effect. */
interface Completed {
  readonly write: LogicalWrite;
  readonly acked: Operation;
}

/**
 * No attempt of a write takes effect after another attempt was acknowledged, however long it was delayed. Other checkers
 * take each timestamp of an `lww` or `siblings` write for a version of its own, and an attempt without a response for one
 * that may appear at any time. This one closes all attempts at the first acknowledgement. So a write that was called
 * after that acknowledgement supersedes every version of the retried write:
 *
 * - once it is acknowledged too, no get returns the retried write;
 * - in an `lww` bucket, it has a greater timestamp than any with which the retried write is seen.
 *
 * In a `siblings` bucket, the later write must be blind or have a context that covers the retried one. `lost-siblings`
 * finds a late attempt that removes newer values.
 */
export function noLateEffect(history: History): Finding {
  const evidence = new Evidence("no-late-effect");
  const { operations, writes } = indexed(history);
  const successes = operations.filter(({ outcome }) => outcome === "ok");
  for (const [key, ofKey] of Map.groupBy(successes, (it) => it.key)) {
    const ofWrites = writes.get(key) ?? new Map<string, LogicalWrite>();
    const gets = getsByVersion(ofKey);
    const durable = ofKey.filter((it) => it.kind !== "get" && it.durability === "sync");
    // A retry may return the result of an earlier attempt, so a write counts as called with its first one.
    const calls = durable.map((it) => {
      const attempts = ofWrites.get(it.version ?? "")?.effective ?? [];
      return { operation: it, call: Math.min(it.call, ...attempts.map(({ call }) => call)) };
    });
    for (const write of ofWrites.values()) {
      const acked = write.effective.length < 2 ? undefined : finalAcknowledgement(write.effective);
      if (acked === undefined) continue;
      evidence.examine();
      const shownBy = gets.get(write.id) ?? [];
      const later = superseding(acked, calls, shownBy);
      // A context supersedes the acknowledged version only if its read can have returned that version.
      const showsAcked = (get: Operation): boolean =>
        get.causality?.siblings.some(
          ({ version, timestamp }) => version === write.id && timestamp === acked.timestamp,
        ) === true;
      const afterAcked = shownBy.filter(
        (get) => showsAcked(get) || get.call > (acked.end ?? Infinity),
      );
      const overAcked = superseding(acked, calls, afterAcked);
      const before = evidence.violations;
      checkGets(
        { write, acked },
        shownBy,
        (get) => (showsAcked(get) ? overAcked : later),
        evidence,
      );
      if (evidence.violations === before) checkTimestamps({ write, acked }, later, evidence);
    }
  }
  return evidence.finding();
}

function getsByVersion(operations: readonly Operation[]): ReadonlyMap<string, Operation[]> {
  const byVersion = new Map<string, Operation[]>();
  for (const get of operations.filter(({ kind }) => kind === "get")) {
    for (const { version } of get.causality?.siblings ?? [get]) {
      if (version === undefined) continue;
      byVersion.getOrInsert(version, []).push(get);
    }
  }
  return byVersion;
}

/** Those of the acknowledged writes that must supersede the write that `acked` completed. */
function superseding(
  acked: Operation,
  writes: readonly { readonly operation: Operation; readonly call: number }[],
  shownBy: readonly Operation[],
): readonly Operation[] {
  const contexts = new Set(shownBy.flatMap(({ causality }) => causality?.context ?? []));
  const later = writes.filter(({ call }) => call > (acked.end ?? Infinity));
  return later
    .map(({ operation }) => operation)
    .filter(
      (it) =>
        acked.w >= queriesFrom(it) &&
        (it.causality === undefined || overwrites(it) || contexts.has(it.causality.sent ?? "")),
    );
}

function checkGets(
  { write, acked }: Completed,
  shownBy: readonly Operation[],
  supersedingIn: (get: Operation) => readonly Operation[],
  evidence: Evidence,
): void {
  for (const get of shownBy) {
    const newer = supersedingIn(get).find(
      ({ end = Infinity, w }) => end < get.call && w + get.r > get.n,
    );
    if (newer === undefined) continue;
    return evidence.violation(
      get.key,
      [...write.effective, newer, get],
      () =>
        `${quoted(write.id)} came back: ${wording(acked)} had been acknowledged before ${wording(newer)} was called, ` +
        `which was acknowledged before the get [${get.call}, ${get.end}] that shows it was called.`,
    );
  }
}

/** Siblings are ordered by their contexts, not by their timestamps. */
function checkTimestamps(
  { write, acked }: Completed,
  later: readonly Operation[],
  evidence: Evidence,
): void {
  if (acked.causality !== undefined) return;
  const greatest = Math.max(...[...write.sighted].map((it) => it ?? -Infinity));
  const lost = later.find(({ timestamp = Infinity }) => timestamp < greatest);
  if (lost === undefined) return;
  evidence.violation(
    acked.key,
    [...write.effective, lost],
    () =>
      `${quoted(write.id)} took effect with timestamp ${greatest} and superseded ${wording(lost)}, which was called ` +
      `after ${wording(acked)} had been acknowledged.`,
  );
}
