import { asIfStrict } from "../../../../checker/collections/as-if-strict.ts";
import { setFull } from "../../../../checker/collections/set-full.ts";
import { isOfCollection } from "../../../../checker/history.ts";
import type { AnyOperation, Checker, History } from "../../../../checker/history.ts";
import { lostSiblings } from "../../../../checker/guarantees/lost-siblings.ts";
import { regular } from "../../../../checker/guarantees/regular.ts";
import type { Mode } from "../../../../core/buckets/bucket.ts";
import type { Deed } from "../clients/history.ts";

/** What a read did not show although its client could expect it, by the judgement of the project's checkers. */
export interface Missed {
  /** The value or the item whose write had been acknowledged before the read was called. */
  readonly name: string;
  /** The bucket promises, with the sizes that were asked for, that the read shows it. */
  readonly isPromised: boolean;
}

/**
 * Judges the read as if everybody had asked for majorities. What the checkers object to only then is what weak sizes
 * give up.
 */
export function missedBy(read: Deed, deeds: readonly Deed[], mode: Mode): readonly Missed[] {
  const history = historyOf(deeds.filter((it) => it.kind === "write" || it === read));
  const checker = checkerOf(read, mode);
  // Two clients that write an `lww` cart at the same time are promised nothing.
  const isKept = !(isOfCollection(read.operation) && mode === "lww");
  const promised = new Set(isKept ? objections(checker, history) : []);
  return objections(checker, asIfStrict(history)).map((name) => ({
    name,
    isPromised: promised.has(name),
  }));
}

function historyOf(deeds: readonly Deed[]): History {
  const operations = deeds.map(({ operation }) => operation);
  return {
    // Without stamps, what was written last is the newest, as people see it. Wrong clocks may see it otherwise.
    operations: operations
      .filter((it) => !isOfCollection(it))
      .map((it) => ({ ...it, stamp: undefined })),
    collections: operations.filter(isOfCollection),
    replicas: [],
  };
}

function checkerOf({ operation }: Deed, mode: Mode): Checker {
  if (isOfCollection(operation)) return setFull;
  return mode === "siblings" ? (history) => lostSiblings(history) : regular;
}

/** The writes that the checker says a read had to show: the last one before the read in each violation. */
function objections(checker: Checker, history: History): readonly string[] {
  return checker(history).violations.flatMap(({ operations }) => nameOf(operations.at(-2)) ?? []);
}

function nameOf(write: AnyOperation | undefined): string | undefined {
  if (write === undefined) return undefined;
  return isOfCollection(write) ? String(write.value) : write.version;
}
