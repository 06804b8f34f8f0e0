import { isOfCollection } from "../../checker/history.ts";
import type { AnyOperation, ReplicaState, Violation } from "../../checker/history.ts";
import { operationLine } from "../../checker/lines/operation-line.ts";
import { escapeMarkup, table } from "./markup.ts";
import type { ReportedFault as FaultSpan } from "./report.ts";

const OPERATIONS_MAX = 40;
const VALUE_LETTERS_MAX = 100;

export const STYLE = `<style>h1,h2,p,td,pre{overflow-wrap:anywhere}h1{font-size:1.5rem}h2{font-size:1rem;margin-top:2rem}
pre{white-space:pre-wrap}.evidence{width:100%}.evidence td{text-align:left}
.time{width:45%;position:relative;background:linear-gradient(90deg,#ddd 1px,transparent 1px) 0 0/var(--step)}
.time i{position:absolute;top:4px;bottom:4px;background:#4c78a8}.time .not-applied{background:#d62728}
.time .unknown{background:#e8a33d}.time .fault{background:#bbb}</style>`;

interface Row {
  readonly cells: readonly string[];
  readonly kind: AnyOperation["outcome"] | "fault";
  readonly from: number;
  /** Infinity: it may take effect at any time. */
  readonly to: number;
  readonly title: string;
}

/**
 * Draws clients and faults as bars on one axis, with the final state of the replicas. The axis
 * shows event order rather than time: operations take milliseconds with seconds between them, and a
 * violation depends on their order.
 */
export function evidence(
  { key, operations }: Violation,
  { faults, replicas }: { faults: readonly FaultSpan[]; replicas: readonly ReplicaState[] },
): string {
  if (operations.length === 0) return "";
  const done = operations.slice(0, OPERATIONS_MAX).toSorted((a, b) => a.call - b.call);
  const instants = done.flatMap(({ call, end }) => [call, end ?? call]);
  const [first, last] = [Math.min(...instants), Math.max(...instants)];
  const during = faults.map(faultRow).filter(({ from, to }) => from <= last && to >= first);
  const rows = [...during, ...done.map(operationRow)];
  const edges = during.flatMap(({ from, to }) => [from, to]);
  const steps = [...new Set([...instants, ...edges.filter((at) => at > first && at < last)])];
  steps.sort((a, b) => a - b);
  const lines = rows.map((row) => drawn(row, steps));
  return `<table class="evidence">${lines.join("")}</table>${heldInTheEnd(key, replicas)}`;
}

function faultRow({ fault, what, begin, end }: FaultSpan): Row {
  const cells = [`${(begin / 1e9).toFixed(4)} s`, fault, what, ""];
  return { cells, kind: "fault", from: begin, to: end ?? Infinity, title: what };
}

function operationRow(operation: AnyOperation): Row {
  const { client, kind, call, end, outcome, node = "any node", error = "" } = operation;
  const cells = [
    `${(call / 1e9).toFixed(4)} s`,
    `client ${client}`,
    `${kind} ${valueOf(operation).slice(0, VALUE_LETTERS_MAX)} at ${node}`,
    `${outcome} ${error}`,
  ];
  const to = outcome === "unknown" ? Infinity : (end ?? call);
  return { cells, kind: outcome, from: call, to, title: operationLine(operation) };
}

function valueOf(operation: AnyOperation): string {
  if (operation.outcome !== "ok" && operation.kind === "get") return "";
  if (isOfCollection(operation)) return String(operation.value);
  const siblings = operation.causality?.siblings.map(({ version }) => version) ?? [];
  return siblings.length > 0 ? siblings.join(", ") : (operation.version ?? "nothing");
}

function drawn({ cells, kind, from, to, title }: Row, steps: readonly number[]): string {
  const step = 100 / steps.length;
  const at = (instant: number): number => step * steps.filter((it) => it < instant).length;
  const bar = `<i class="${kind}" style="left:${at(from)}%;width:${at(to) - at(from)}%"></i>`;
  const texts = cells.map((cell) => `<td>${escapeMarkup(cell)}</td>`).join("");
  return `<tr title="${escapeMarkup(title)}">${texts}<td class="time" style="--step:${step}%">${bar}</td></tr>`;
}

function heldInTheEnd(key: string, replicas: readonly ReplicaState[]): string {
  const holding = replicas.flatMap(({ node, records }) => {
    const record = records.get(key);
    return record === undefined ? [] : [[node, JSON.stringify(record)]];
  });
  return holding.length === 0 ? "" : table(["node", "final record"], holding);
}
