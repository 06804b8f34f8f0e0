import { machineText } from "../machine.ts";
import { barPlot } from "../report/bars.ts";
import { htmlPage, paragraph, shortNumber, table } from "../../src/harness/report/markup.ts";
import type { Growth } from "./run.ts";

export function pageOf({ machine, options, rows, starts }: Growth): string {
  const plots = (["keys", "nodes", "connections"] as const).flatMap((of) =>
    (["get", "put"] as const).map((op) => {
      const some = rows.filter((row) => row.of === of && row.op === op);
      return some.length === 0
        ? ""
        : barPlot(
            `${op} by ${of}: CPU µs a request, all nodes together`,
            some.map((row) => ({
              label: `${row.size.toLocaleString("en")} ${of}`,
              value: row.cpuMicrosPerRequest,
            })),
          );
    }),
  );
  return htmlPage("Quorate as it grows", [
    paragraph(`${machineText(machine)}. Each load for ${options.seconds} s.`),
    ...plots,
    table(
      ["by", "op", "requests/s", "p99 ms", "CPU µs", "resident bytes", "errors"],
      rows.map((row) => [
        `${row.size.toLocaleString("en")} ${row.of}`,
        row.op,
        ...[row.perSecond, row.p99Ms, row.cpuMicrosPerRequest, row.residentBytes].map(shortNumber),
        String(row.errors),
      ]),
    ),
    table(
      ["keys", "folder of one node", "start ms"],
      starts.map(({ keys, folderBytes, startMs }) => [
        keys.toLocaleString("en"),
        shortNumber(folderBytes),
        shortNumber(startMs),
      ]),
    ),
  ]);
}
