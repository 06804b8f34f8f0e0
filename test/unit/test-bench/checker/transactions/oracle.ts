import type { Transaction } from "../../../../../src/test-bench/checker/transaction.ts";
import { apply, fails, type State } from "./toy-store.ts";

/** Tries every order of the requests, each write of unknown outcome with every timestamp that matters, or not at all. */
export function isStrictlySerializable(history: readonly Transaction[]): boolean {
  const named = history.flatMap(({ steps }) =>
    steps.flatMap(({ read, check }) => (typeof read === "object" ? read.timestamp : (check ?? []))),
  );
  const timestamps = [...new Set(named)].filter((it) => typeof it === "number");

  const search = (left: Transaction[], state: State, newest: Map<string, number>): boolean =>
    left.every(({ outcome }) => outcome === "unknown") ||
    left.some((next) => {
      if (left.some(({ end }) => end !== undefined && end < next.call)) return false;
      const rest = left.filter((it) => it !== next);
      const { steps, outcome, failedIndex, writeId = "" } = next;
      if (outcome === "rejected")
        return (
          steps.some((it, i) => i === failedIndex && fails(it, state)) &&
          search(rest, state, newest)
        );
      if (steps.some((it) => fails(it, state) || misreads(it, state))) return false;
      const written = steps.filter(({ write }) => write !== undefined);
      if (written.length === 0) return search(rest, state, newest);
      const floor = Math.max(...written.map(({ key }) => newest.get(key) ?? 0));
      const choices =
        next.timestamp === undefined ? [floor + 0.01, ...timestamps] : [next.timestamp];
      return choices.some((timestamp) => {
        if (timestamp <= floor) return false;
        const after = new Map(state);
        for (const step of written) apply(step, after, { timestamp, writeId });
        const isResultWrong = written.some(
          ({ key, write }) =>
            write?.kind === "increment" &&
            write.result !== undefined &&
            String(write.result) !== after.get(key)?.value,
        );
        const raised = new Map([...newest, ...written.map(({ key }) => [key, timestamp] as const)]);
        return !isResultWrong && search(rest, after, raised);
      });
    });
  return search([...history], new Map(), new Map());
}

function misreads({ key, read }: Transaction["steps"][number], state: State): boolean {
  const current = state.get(key);
  if (read === undefined || read === "absent") return read === "absent" && current !== undefined;
  const { value, timestamp, writeId } = read;
  return current?.value !== value || current.timestamp !== timestamp || current.writeId !== writeId;
}
