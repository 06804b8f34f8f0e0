import type { Operation, Present } from "../history.ts";
import { highestBefore, type HighestBefore } from "../strong/highest-before.ts";
import type { SearchOptions } from "./wgl.ts";

/** A version; undefined stands for the absence of one. */
type Value = string | undefined;

/** What a get returned, what a rejected write found, or what a conditional write required. */
export function observedBy(operation: Operation): Present | undefined {
  if (operation.kind !== "get") return operation.found ?? operation.condition;
  return operation.outcome === "ok" ? operation : undefined;
}

/**
 * Parts of one key's history that are linearizable whenever the entire history is, so that a conflict in a
 * part proves one in the history. Leaving out a write would make its readers look wrong. So an observation counts
 * only if the part has every write that it can have seen; otherwise the read, or the write's condition, is left out.
 * An observation also needs its origin, the last write of its value, because a person who reads the evidence does.
 */
export class Subhistories {
  readonly #plainValues: boolean;
  /** The writes that may have taken effect, by version. */
  readonly #writes = new Map<Value, Operation[]>();
  /** The writes that may leave the key without a value. */
  readonly #removals: readonly Operation[];
  readonly #expiring = new Set<Value>();
  readonly #origins = new Map<Operation, Operation>();

  constructor(all: readonly Operation[], { plainValues = false }: SearchOptions) {
    this.#plainValues = plainValues;
    const attempts = new Map<Value, Operation>();
    for (const operation of all.toSorted((a, b) => a.call - b.call)) {
      const { kind, version, expires, expiresAt, expired } = operation;
      if (version === undefined) continue;
      if (expires === true || expiresAt !== undefined || expired) this.#expiring.add(version);
      if (kind !== "get" && !attempts.has(version)) attempts.set(version, operation);
      if (!isEffective(operation)) continue;
      this.#writes.getOrInsert(version, []).push(operation);
    }
    this.#removals = all.filter(
      (it) =>
        isEffective(it) &&
        (it.kind === "delete" || it.expires === true || this.#expiring.has(it.version)),
    );
    for (const observer of all) {
      const version = observedBy(observer)?.version;
      const writes = this.#writes.get(version) ?? [];
      const before = writes.findLast((it) => it !== observer && it.call <= latestEffect(observer));
      const origin = before ?? writes[0] ?? attempts.get(version);
      if (origin !== undefined) this.#origins.set(observer, origin);
    }
  }

  of(chosen: readonly Operation[]): readonly Operation[] {
    const offered = new Set(chosen);
    // A retry may change nothing only beside the other attempts, so attempts count together or not at all.
    const kept = chosen.filter((it) =>
      this.#attemptsOf(it).every((attempt) => offered.has(attempt)),
    );
    const isExplained = this.#explainer(new Set(kept));
    return kept.flatMap((operation): readonly Operation[] => {
      if (!isEffective(operation)) return isExplained(operation) ? [operation] : [];
      const condition = isExplained(operation) ? operation.condition : undefined;
      // A get that was left out may have been the only sign that the version expires.
      const expires = operation.expires === true || this.#expiring.has(operation.version);
      return [{ ...operation, condition, expires }];
    });
  }

  #attemptsOf(operation: Operation): readonly Operation[] {
    if (this.#plainValues || !isEffective(operation)) return [operation];
    return this.#writes.get(operation.version) ?? [operation];
  }

  #explainer(kept: ReadonlySet<Operation>): (observer: Operation) => boolean {
    const certain = [...kept].filter(
      (it) => isEffective(it) && it.outcome === "ok" && this.#attemptsOf(it).length === 1,
    );
    const lastOverwrite = highestBefore(certain, { position: latestEffect, height: callOf });
    const omitted = new Map<Value, HighestBefore<Operation>>();
    const lastOmitted = (value: Value): HighestBefore<Operation> =>
      omitted.getOrInsertComputed(value, () => {
        const sources = value === undefined ? this.#removals : (this.#writes.get(value) ?? []);
        const missing = sources.filter((it) => !kept.has(it));
        return highestBefore(missing, { position: callOf, height: latestEffect });
      });
    return (observer) => {
      const seen = observedBy(observer);
      if (seen === undefined) return true;
      // In Quorate's histories, a get that finds nothing has found no tombstone either.
      if (observer.kind === "get" && seen.version === undefined && !this.#plainValues) return true;
      const origin = this.#origins.get(observer);
      if (origin !== undefined && !kept.has(origin)) return false;
      const source = lastOmitted(seen.version)(justAfter(latestEffect(observer)));
      const overwrite = lastOverwrite(observer.call);
      return source === undefined || latestEffect(source) < (overwrite?.call ?? -Infinity);
    };
  }
}

export function isEffective({ kind, outcome }: Operation): boolean {
  return kind !== "get" && outcome !== "not-applied";
}

function callOf({ call }: Operation): number {
  return call;
}

function latestEffect({ outcome, end = Infinity }: Operation): number {
  return outcome === "unknown" ? Infinity : end;
}

/** Makes an exclusive limit inclusive: operations that touch at one instant are concurrent. */
function justAfter(instant: number): number {
  return instant + Math.max(Math.abs(instant), 1) * Number.EPSILON;
}
