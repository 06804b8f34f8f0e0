import { convergence } from "./guarantees/convergence.ts";
import { counter } from "./collections/counter.ts";
import { durability } from "./guarantees/durability.ts";
import { falseSiblings } from "./guarantees/false-siblings.ts";
import type { Checker, Finding, History } from "./history.ts";
import { indexed } from "./indexed/indexed-history.ts";
import { linearizableRegister } from "./linearizable/linearizable-register.ts";
import { lostSiblings } from "./guarantees/lost-siblings.ts";
import { monotonicReads } from "./guarantees/monotonic-reads.ts";
import { noResurrection } from "./guarantees/no-resurrection.ts";
import { oneDot } from "./guarantees/one-dot.ts";
import { oneEffect } from "./guarantees/one-effect.ts";
import { outcomeHonesty } from "./guarantees/outcome-honesty.ts";
import { regular } from "./guarantees/regular.ts";
import { SESSION_CHECKERS } from "./sessions/session-checkers.ts";
import { sessionFloor } from "./sessions/session-floor.ts";
import { setFull } from "./collections/set-full.ts";
import { siblingLimit } from "./guarantees/sibling-limit.ts";
import { unwritten } from "./guarantees/unwritten.ts";
import { writeOrder } from "./guarantees/write-order.ts";

/** What a bucket that keeps one version promises, except to requests that ask for less. */
export const LWW_CHECKERS: readonly Checker[] = [
  unwritten,
  outcomeHonesty,
  regular,
  monotonicReads,
  writeOrder,
  oneEffect,
  durability,
  convergence,
  noResurrection,
  sessionFloor,
  ...SESSION_CHECKERS,
];

/** What sets and counters promise, in whatever bucket they are kept. */
export const COLLECTION_CHECKERS: readonly Checker[] = [setFull, counter];

/** What a strong bucket promises: the same, and linearizability. */
export const STRONG_CHECKERS: readonly Checker[] = [...LWW_CHECKERS, linearizableRegister];

/** Checks a promise about single versions on every sibling that was seen. */
export function ofEachSibling(checker: Checker): Checker {
  return (history) => checker(indexed(history).oneByOne);
}

/**
 * What a bucket that keeps siblings promises, except to requests that ask for less. `one-effect` is not among it: two
 * replicas may mint one attempt, even under one stamp, and a history cannot tell that from a second effect.
 */
export const SIBLINGS_CHECKERS: readonly Checker[] = [
  ofEachSibling(unwritten),
  ofEachSibling(outcomeHonesty),
  lostSiblings,
  falseSiblings,
  oneDot,
  siblingLimit,
  convergence,
];

export function checkAll(history: History, checkers: readonly Checker[]): readonly Finding[] {
  const it = indexed(history);
  return checkers.map((checker) => checker(it));
}

/** Whether all findings are `true`: one that is `unknown` has not passed. */
export function passed(findings: readonly Finding[]): boolean {
  return findings.every(({ verdict }) => verdict === "true");
}
