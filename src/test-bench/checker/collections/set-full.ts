import { setsOf, type CompletedRead } from "../indexed/collection-history.ts";
import { Evidence } from "../evidence.ts";
import type { AnyOperation, Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import {
  elementsOf,
  firstStale,
  lastAbsence,
  staleFor,
  type Absence,
  type SetElement,
} from "./set-element.ts";
import { quoted, wording } from "../wording.ts";

/**
 * An element that is known to be in a set stays there; elements are unique and never removed.
 * In the terms of Jepsen's `set-full`, an element is
 *
 * - known, once its addition was acknowledged or a read returned it;
 * - stable, if the last reads return it, and initially stale if an earlier read missed it although it was known;
 * - lost, if the last reads do not return it.
 *
 * A lost element is a violation. A stale read is a violation if its quorum must overlap that of the operation that
 * confirmed the element (R + W > N); otherwise it is only counted. It is also a violation if a read returns
 * an element that no client added, or whose additions were all `not-applied`, or if it lists an element
 * twice. If elements are known but none is stable or lost, the verdict is `unknown`.
 */
export function setFull(history: History): Finding {
  const evidence = new Evidence("set-full");
  const tally = new SetTally();
  for (const { key, ...set } of setsOf(indexed(history).collections)) {
    for (const read of set.reads) checkOnce(key, read, evidence);
    const elements = elementsOf({ key, ...set });
    evidence.examine(elements.length);
    const before = tally.decided;
    for (const element of elements) {
      const broken = unfounded(element) ?? absent(element, set.reads, tally);
      if (broken !== undefined) evidence.violation(key, broken.operations, broken.sentence);
    }
    const isKnown = elements.some(({ knownAt }) => knownAt < Infinity);
    if (isKnown && tally.decided === before) evidence.undecided();
  }
  return evidence.finding(tally.text);
}

type Read = CompletedRead<readonly string[]>;

/** What is wrong with one element. */
interface Broken {
  readonly operations: readonly (AnyOperation | undefined)[];
  readonly sentence: () => string;
}

function checkOnce(key: string, { operation, value }: Read, evidence: Evidence): void {
  const seen = new Set<string>();
  const twice = value.find((element) => seen.size === seen.add(element).size);
  if (twice === undefined) return;
  evidence.violation(
    key,
    [operation],
    () => `${wording(operation)} lists ${quoted(twice)} more than once.`,
  );
}

/** Finds a read that returned the element before any client can have added it. */
function unfounded({ name, additions, effective, shownBy }: SetElement): Broken | undefined {
  const called = effective[0]?.call ?? Infinity;
  const early = shownBy.find(({ end = Infinity }) => end < called || effective.length === 0);
  if (early === undefined) return undefined;
  const why =
    additions.length === 0
      ? "no client added it"
      : effective.length === 0
        ? `its addition had no effect: ${wording(additions[0])}`
        : `its addition was called later: ${wording(effective[0])}`;
  return {
    operations: [additions[0], early],
    sentence: () => `${wording(early)} shows ${quoted(name)}: ${why}.`,
  };
}

function absent(element: SetElement, reads: readonly Read[], tally: SetTally): Broken | undefined {
  if (element.effective.length === 0) return undefined;
  const lost = lastAbsence(element, reads);
  if (lost !== undefined) {
    tally.lost += 1;
    return brokenBy(element, lost, "is lost");
  }
  if (element.shownBy.length === 0) {
    tally.neverRead += 1;
    return undefined;
  }
  tally.stable(staleFor(element, reads));
  const stale = firstStale(element, reads);
  return stale === undefined ? undefined : brokenBy(element, stale, "was temporarily missing");
}

function brokenBy({ name }: SetElement, { read, observedBy }: Absence, how: string): Broken {
  return {
    operations: [observedBy, read],
    sentence: () =>
      `${quoted(name)} ${how}: ${wording(observedBy)} proves that it was stored, but ${wording(read)} does not show it.`,
  };
}

/** Counts stable, lost and never-read set elements, as Jepsen does. */
class SetTally {
  lost = 0;
  neverRead = 0;
  /** For each stable element: how long reads still missed it after it was known. */
  readonly #staleFor: number[] = [];

  stable(staleFor: number): void {
    this.#staleFor.push(staleFor);
  }

  get isEmpty(): boolean {
    return this.decided === 0 && this.neverRead === 0;
  }

  /** Elements that are stable or lost. */
  get decided(): number {
    return this.#staleFor.length + this.lost;
  }

  /** undefined if there were no elements. */
  get text(): string | undefined {
    if (this.isEmpty) return undefined;
    const stale = this.#staleFor.filter((it) => it > 0).sort((a, b) => a - b);
    const at = (share: number): number => stale[Math.floor(share * (stale.length - 1))] ?? 0;
    const howLong = stale.length === 0 ? "" : ` (stale time: median ${at(0.5)}, max ${at(1)})`;
    return (
      `stable ${this.#staleFor.length}, of which initially stale ${stale.length}${howLong}; ` +
      `lost ${this.lost}, never read ${this.neverRead}`
    );
  }
}
