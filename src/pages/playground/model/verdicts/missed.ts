import { asIfStrict } from "../../../../test-bench/checker/collections/as-if-strict.ts";
import { setFull } from "../../../../test-bench/checker/collections/set-full.ts";
import {
  isOfCollection,
  isOfRegister,
  type AnyOperation,
  type Checker,
  type History,
} from "../../../../test-bench/checker/history.ts";
import { lostSiblings } from "../../../../test-bench/checker/guarantees/lost-siblings.ts";
import { regular } from "../../../../test-bench/checker/guarantees/regular.ts";
import type { Mode } from "../../../../core/buckets/bucket.ts";
import type { ClientOp } from "../clients/history.ts";

/** An acknowledged write that a read missed, according to the project's consistency checkers. */
export interface Missed {
  /** The value or the item whose write had been acknowledged before the read was called. */
  readonly name: string;
  /** Whether the bucket guarantees, at the requested R and W, that the read returns it. */
  readonly isGuaranteed: boolean;
}

/**
 * Checks the read as if all requests had used majority quorums. A violation that appears only under that assumption is
 * a guarantee that the weaker quorums give up.
 */
export function missedBy(read: ClientOp, ops: readonly ClientOp[], mode: Mode): readonly Missed[] {
  const history = historyOf(ops.filter((it) => it.kind === "write" || it === read));
  const checker = checkerOf(read, mode);
  // An `lww` bucket guarantees nothing for concurrent updates of a cart.
  const isKept = !(isOfCollection(read.operation) && mode === "lww");
  const guaranteed = new Set(isKept ? violations(checker, history) : []);
  return violations(checker, asIfStrict(history)).map((name) => ({
    name,
    isGuaranteed: guaranteed.has(name),
  }));
}

function historyOf(ops: readonly ClientOp[]): History {
  const operations = ops.map(({ operation }) => operation);
  return {
    // Drop the timestamps, so that writes are ordered by real time, as users expect, and not by skewed clocks.
    operations: operations.filter(isOfRegister).map((it) => ({ ...it, timestamp: undefined })),
    collections: operations.filter(isOfCollection),
    replicas: [],
  };
}

function checkerOf({ operation }: ClientOp, mode: Mode): Checker {
  if (isOfCollection(operation)) return setFull;
  return mode === "siblings" ? (history) => lostSiblings(history) : regular;
}

/** Returns the writes that reads have missed: in each violation, the last operation before the read. */
function violations(checker: Checker, history: History): readonly string[] {
  return checker(history).violations.flatMap(({ operations }) => nameOf(operations.at(-2)) ?? []);
}

function nameOf(write: AnyOperation | undefined): string | undefined {
  if (write === undefined) return undefined;
  if (isOfRegister(write)) return write.version;
  return isOfCollection(write) ? String(write.value) : write.writeId;
}
