/** `npm run bench -- scaling`: throughput by cluster size with equal CPU quotas, and message counts of large clusters. */
import process from "node:process";
import { parseArgs } from "node:util";
import { messageOf } from "../../src/core/errors.ts";
import { htmlPage, paragraph, table } from "../../src/test-bench/report/markup.ts";
import { machineText, thisMachine } from "../machine.ts";
import { atLeastOne, positive } from "../options.ts";
import { linePlot } from "../report/lines.ts";
import { save } from "../report/save.ts";
import { CLIENTS, measureSize, type Row, type ScalingOptions } from "./processes.ts";
import { countMessages, type Counted } from "./simulated.ts";

const MEASURED = [
  "nodes",
  "client",
  "call",
  "cores each",
  "calls/s",
  "CPU µs",
  "busiest µs",
  "requests",
  "commits",
  "errors",
];
const COUNTED = [
  "members",
  "batched",
  "single",
  "unrouted",
  "busy req/s",
  "busy KB/s",
  "idle req/s",
  "idle KB/s",
];

function measuredCells(row: Row): readonly string[] {
  return [
    ...[row.nodes, row.client, row.op, row.cores ?? "no limit"].map(String),
    ...[row.perSecond, row.cpuMicros, row.busiestMicros].map((value) => value.toFixed(0)),
    ...[row.requests, row.commits].map((value) => value.toFixed(3)),
    String(row.errors),
  ];
}

function countedCells({ members, calls, busy, idle }: Counted): readonly string[] {
  return [
    String(members),
    ...Object.values(calls).map((counts) => counts.map((count) => count.toFixed(2)).join(", ")),
    ...[busy, idle].flatMap(({ requests, bytes }) => [
      requests.toFixed(1),
      (bytes / 1_000).toFixed(1),
    ]),
  ];
}

function print(cells: readonly string[]): void {
  console.log(cells.map((cell) => cell.padStart(12)).join(""));
}

/** Without a quota the nodes compete for cores, and the busiest node's CPU time shows what they could do. */
function plotOf(rows: readonly Row[], op: Row["op"]): string {
  const hasQuota = rows.every(({ cores }) => cores !== undefined);
  const lines = [...new Set(rows.map(({ client }) => client))].map((label) => ({
    label,
    points: rows
      .filter((row) => row.client === label && row.op === op)
      .map((row) => ({ x: row.nodes, y: hasQuota ? row.perSecond : 1e6 / row.busiestMicros })),
  }));
  const title = hasQuota ? `${op}/s` : `${op}s per CPU second of the busiest node`;
  return linePlot({ title, unit: "nodes", lines, marks: rows.map(({ nodes }) => nodes) });
}

function listOf(text: string): readonly string[] {
  return text === "" ? [] : text.split(",");
}

function clientOf(name: string): keyof typeof CLIENTS {
  if (Object.hasOwn(CLIENTS, name)) return name as keyof typeof CLIENTS;
  throw new Error(`--clients takes ${Object.keys(CLIENTS).join(", ")}, not '${name}'`);
}

try {
  const { values } = parseArgs({
    options: {
      nodes: { type: "string", default: "3,6,9" },
      members: { type: "string", default: "3,9,30,64" },
      clients: { type: "string", default: "batched" },
      mode: { type: "string", default: "lww" },
      cores: { type: "string", default: "0.15" },
      seconds: { type: "string", default: "15" },
      out: { type: "string", default: "bench-results" },
    },
  });
  const options: ScalingOptions = {
    clients: listOf(values.clients).map(clientOf),
    mode: values.mode,
    seconds: positive("seconds", values.seconds),
    cores: values.cores === "all" ? undefined : positive("cores", values.cores),
  };
  const sizes = listOf(values.nodes).map((text) => atLeastOne("nodes", text));
  const simulated = listOf(values.members).map((text) => atLeastOne("members", text));
  const rows: Row[] = [];
  if (sizes.length > 0) print(MEASURED);
  for (const nodes of sizes) {
    for await (const row of measureSize(nodes, options)) {
      rows.push(row);
      print(measuredCells(row));
    }
  }
  const counted: Counted[] = [];
  if (simulated.length > 0) print(COUNTED);
  for (const members of simulated) {
    const row = await countMessages(members);
    counted.push(row);
    print(countedCells(row));
  }
  const machine = thisMachine();
  const page = htmlPage("Quorate by cluster size", [
    paragraph(`${machineText(machine)}. CPU time, peer requests and commits are per call.`),
    ...(rows.length === 0 ? [] : [plotOf(rows, "PUT"), plotOf(rows, "GET")]),
    table(MEASURED, rows.map(measuredCells)),
    paragraph("Simulated: peer requests per PUT and per GET, and background traffic per member."),
    table(COUNTED, counted.map(countedCells)),
  ]);
  const results = { machine, options, rows, counted };
  console.log(await save(values.out, "scaling", { results, page }));
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 1;
}
