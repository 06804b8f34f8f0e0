import { contentsOf, type ReadResult } from "../../client/responses/reading.ts";
import type { Found } from "../../client/client.ts";
import { equalBytes } from "../../core/encoding/bytes.ts";
import type { ChangedKey } from "./changed-keys.ts";

/** One value of a key. A key has none, one, or several siblings. */
export type Stored = Pick<
  Found,
  "contentEncoding" | "contentType" | "expiresAt" | "lease" | "value" | "writeId"
>;

export type Action =
  | "restore"
  | "delete"
  | "unchanged"
  /** A held lock stays, and the key had no other value at the target. */
  | "lock-kept"
  /** The key differs from the target, and is left alone. */
  | "conflict";

export interface Decision {
  readonly action: Action;
  readonly reason?: string | undefined;
  readonly from: readonly Stored[];
  readonly to: readonly Stored[];
}

interface Readings {
  readonly past: ReadResult;
  readonly present: ReadResult;
  readonly nowMs: number;
}

export const WRITTEN_MEANWHILE = "written while the rollback ran";

/** What a rollback does with a key, given what it held at the target and what it holds now. */
export function decide(changed: ChangedKey, readings: Readings): Decision {
  const { past, present, nowMs } = readings;
  const then: readonly Stored[] = contentsOf(past);
  const from: readonly Stored[] = contentsOf(present);
  const to = restorable(then, nowMs);
  const decision = (action: Action, reason?: string): Decision => ({ action, reason, from, to });
  if (from.some(({ lease }) => lease === true))
    return to.length === 0 ? decision("lock-kept") : decision("conflict", "it is a held lock");
  if (changed.isBaseMixed && then.length > 1)
    return decision("conflict", "the user's writes alternate with siblings of another user");
  const read = compare(changed, readings);
  // A read that has missed the bad write looks exactly like the target.
  if (read !== "other" && isSameState(from, to)) return decision("unchanged");
  if (read !== "same" || changed.isLate) return decision("conflict", WRITTEN_MEANWHILE);
  if (changed.otherWrite !== undefined) {
    const { user = "an unknown user", lastModified } = changed.otherWrite;
    return decision("conflict", `changed since by ${user} at ${lastModified}`);
  }
  if (to.length > 0) return decision("restore");
  return decision("delete", then.length > 0 ? "its value of that time has expired" : undefined);
}

/** An expired value would be absent by now without any mistake, and a lock would return without its holder. */
export function restorable(values: readonly Stored[], nowMs: number): readonly Stored[] {
  return values.filter((one) => one.lease !== true && !hasExpired(one, nowMs));
}

/**
 * Compares the read with what the history has listed.
 *
 * @returns `newer` if the read has a value that the history lacks. `other` if it lacks one, or has one that is replaced:
 * the key was deleted meanwhile, or the read has missed a write that is on few replicas.
 */
function compare(
  { current }: ChangedKey,
  { past, present, nowMs }: Readings,
): "newer" | "other" | "same" {
  const idsOf = (values: readonly Pick<Stored, "writeId">[]) =>
    new Set(values.map(({ writeId }) => writeId));
  const [read, old] = [idsOf(contentsOf(present)), idsOf(contentsOf(past))];
  const listed = idsOf(
    current.filter((one) => !one.deleted && !one.lease && !hasExpired(one, nowMs)),
  );
  const unlisted = read.difference(idsOf(current));
  if (!unlisted.isSubsetOf(old)) return "newer";
  // Only a sibling outlasts later writes. The history does not list it, because it is as old as the target.
  const hasSiblings = present.context !== undefined;
  return listed.isSubsetOf(read) && (hasSiblings || unlisted.size === 0) ? "same" : "other";
}

function hasExpired({ expiresAt }: Pick<Stored, "expiresAt">, nowMs: number): boolean {
  return expiresAt !== undefined && Date.parse(expiresAt) <= nowMs;
}

export function isSameState(a: readonly Stored[], b: readonly Stored[]): boolean {
  const countIn = (values: readonly Stored[], one: Stored): number =>
    values.filter((other) => isSameValue(one, other)).length;
  return a.length === b.length && a.every((one) => countIn(a, one) === countIn(b, one));
}

function isSameValue(a: Stored, b: Stored): boolean {
  const headers = ["contentType", "contentEncoding", "expiresAt"] as const;
  return headers.every((name) => a[name] === b[name]) && equalBytes(a.value, b.value);
}
