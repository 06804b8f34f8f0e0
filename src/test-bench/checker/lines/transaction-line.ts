import { isRead, type TransactionOperation } from "../history.ts";
import type { Step, Write } from "../transaction.ts";
import type { LineReader } from "./line-reader.ts";

/** As in `condition`, an empty object stands for no version. */
export function transactionDetails(operation: TransactionOperation): object {
  const { timestamp, failedIndex, total, paired } = operation;
  const steps = operation.steps.map(({ key, check, write, read }) => ({
    key,
    check: check === undefined ? undefined : check === "absent" ? {} : { stamp: check },
    write,
    read:
      typeof read === "object"
        ? { value: read.value, stamp: read.timestamp, writeId: read.writeId }
        : read && {},
  }));
  return { steps, stamp: timestamp, failedIndex, total, paired };
}

export function transactionDetailsOf(reader: LineReader) {
  return {
    writeId: reader.textOrNull("value"),
    steps: reader.objectsOrNone("steps", stepOf) ?? [],
    timestamp: reader.numberOrNone("stamp"),
    failedIndex: reader.integerOrNone("failedIndex"),
    total: reader.integerOrNone("total"),
    paired: reader.booleanOr("paired", false) || undefined,
  };
}

export function contradictionOfTransaction(operation: TransactionOperation): string | undefined {
  const { kind, steps, outcome, writeId, failedIndex } = operation;
  if (steps.length === 0) return "steps must not be empty";
  if (new Set(steps.map(({ key }) => key)).size < steps.length) return "two steps have one key";
  if (failedIndex !== undefined && (outcome !== "not-applied" || !(failedIndex in steps)))
    return "failedIndex needs type fail, and must be the index of a step";
  const isRight = ({ check, write, read }: Step): boolean =>
    isRead(operation)
      ? (check ?? write) === undefined && (read !== undefined) === (outcome === "ok")
      : (check ?? write) !== undefined && read === undefined;
  if (!steps.every(isRight)) {
    const rule = isRead(operation) ? "only a read, if its type is ok" : "only a check or a write";
    return `each step of op ${kind} must have ${rule}`;
  }
  const isNamed = writeId !== undefined || steps.every(({ write }) => write === undefined);
  return isNamed ? undefined : "a write needs its write id as value";
}

function stepOf(reader: LineReader): Step {
  return {
    key: reader.text("key"),
    check: reader.objectOrNone("check", (it) => it.numberOrNone("stamp") ?? ("absent" as const)),
    write: reader.objectOrNone("write", writeOf),
    read: reader.objectOrNone("read", (it) =>
      it.has("value")
        ? { value: it.text("value"), timestamp: it.number("stamp"), writeId: it.text("writeId") }
        : ("absent" as const),
    ),
  };
}

function writeOf(reader: LineReader): Write {
  const kind = reader.oneOf("kind", ["put", "delete", "increment"]);
  if (kind === "delete") return { kind };
  if (kind === "put") return { kind, value: reader.text("value") };
  const [min, max, result] = ["min", "max", "result"].map((name) => reader.integerOrNone(name));
  return { kind, delta: reader.number("delta"), min, max, result };
}
