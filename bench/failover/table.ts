import { markdownTable } from "../report/table.ts";
import type { Call } from "./round.ts";

const SLOW_MS = 500;

/** A column for each caller. */
export function failoverTable(calls: readonly Call[]): string {
  const columns = [...new Set(calls.map(({ caller }) => caller))].map((name) => {
    const own = calls.filter(({ caller }) => caller === name);
    const failed = own.filter(({ failure }) => failure !== undefined);
    const slow = own.filter(({ ms }) => ms > SLOW_MS);
    const counts = [failed, slow, own].map(({ length }) => length.toLocaleString("en-US"));
    return [name, slowest(own, "get"), slowest(own, "put"), ...counts];
  });
  const rows = [
    "slowest read",
    "slowest write",
    "failed calls",
    `calls over ${SLOW_MS} ms`,
    "all calls",
  ];
  return markdownTable([["", ...rows], ...columns]);
}

function slowest(calls: readonly Call[], op: Call["op"]): string {
  const [call] = calls.filter((it) => it.op === op).sort((a, b) => b.ms - a.ms);
  if (call === undefined) return "";
  return `${(call.ms / 1_000).toFixed(2)} s${call.failure === undefined ? "" : ", failed"}`;
}
