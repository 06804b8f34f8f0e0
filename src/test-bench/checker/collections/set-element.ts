import {
  quorumsOverlap,
  type CompletedRead,
  type CollectionHistory,
} from "../indexed/collection-history.ts";
import type { Addition, CollectionOperation, CollectionRead } from "../collection-operation.ts";

/** A read that lacks an element, and an earlier operation that confirmed the element. */
export interface Absence {
  readonly read: CollectionRead;
  readonly observedBy: CollectionOperation;
}

export class SetElement {
  readonly name: string;
  readonly additions: Addition[] = [];
  /** The reads that returned the element, sorted by call time. */
  readonly shownBy: CollectionRead[] = [];
  readonly #shown = new Set<CollectionRead>();

  constructor(name: string) {
    this.name = name;
  }

  show(read: CollectionRead): void {
    if (this.#shown.has(read)) return;
    this.#shown.add(read);
    this.shownBy.push(read);
  }

  isShownBy(read: CollectionRead): boolean {
    return this.#shown.has(read);
  }

  /** The additions that may have taken effect. */
  get effective(): readonly Addition[] {
    return this.additions.filter(({ outcome }) => outcome !== "not-applied");
  }

  /** When clients can first know that the element is there; Infinity if they never can. */
  get knownAt(): number {
    const observed = [...this.#acknowledgements, ...this.shownBy];
    return observed.reduce((first, { end = Infinity }) => Math.min(first, end), Infinity);
  }

  /**
   * An operation that confirmed the element before this read was called. If `must`, their quorums must
   * certainly overlap; otherwise it is enough that they may.
   */
  observedBefore(read: CollectionRead, must: boolean): CollectionOperation | undefined {
    const counts = (observed: CollectionOperation): boolean => {
      const met = (observed.end ?? Infinity) < read.call ? quorumsOverlap(read, observed) : false;
      return must ? met === true : met !== false;
    };
    return this.#acknowledgements.find(counts) ?? this.shownBy.find(counts);
  }

  get #acknowledgements(): readonly Addition[] {
    return this.additions.filter(({ outcome }) => outcome === "ok");
  }
}

/** The elements that any addition or read names. */
export function elementsOf(
  set: CollectionHistory<string, readonly string[]>,
): readonly SetElement[] {
  const elements = new Map<string, SetElement>();
  const of = (name: string): SetElement =>
    elements.getOrInsertComputed(name, () => new SetElement(name));
  for (const addition of set.additions) of(addition.value).additions.push(addition);
  for (const { operation, value } of set.reads) for (const name of value) of(name).show(operation);
  return [...elements.values()];
}

type Reads = readonly CompletedRead<readonly string[]>[];

/** The last read that can be expected to show the element and does not, unless a later read shows it. */
export function lastAbsence(element: SetElement, reads: Reads): Absence | undefined {
  for (const { operation: read } of reads.toReversed()) {
    if (element.isShownBy(read)) return undefined;
    const observedBy = element.observedBefore(read, false);
    if (observedBy !== undefined) return { read, observedBy };
  }
  return undefined;
}

/** The first read that had to show the element and does not. */
export function firstStale(element: SetElement, reads: Reads): Absence | undefined {
  for (const { operation: read } of reads) {
    if (element.isShownBy(read)) continue;
    const observedBy = element.observedBefore(read, true);
    if (observedBy !== undefined) return { read, observedBy };
  }
  return undefined;
}

/**
 * The time from the element's confirmation to the call of the last read that lacks it; 0 for an
 * element that was stable from the start.
 */
export function staleFor(element: SetElement, reads: Reads): number {
  const last = reads.findLast(({ operation }) => !element.isShownBy(operation));
  return last === undefined ? 0 : Math.max(0, last.operation.call - element.knownAt);
}
