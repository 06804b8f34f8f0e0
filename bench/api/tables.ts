import { numberText } from "../release/tables.ts";
import { markdownTable } from "../report/table.ts";
import type { Figure } from "./measure.ts";
import type { Row } from "./row.ts";

/** The figures of Quorate and its peer, by the size of the data set and the row. */
export type Results = ReadonlyMap<number, ReadonlyMap<Row, readonly Figure[]>>;

/** A ratio from here on is printed in bold. */
const NOTABLE_RATIO = 2;

export function tableOf(rows: readonly Row[], results: Results, peerName = "etcd"): string {
  const columns = [...results].flatMap(([keys, figures]) => {
    const pairs = rows.map((row) => figures.get(row) ?? []);
    return [
      [`${numberText(keys)} keys`, ...pairs.map(([quorate]) => figureText(quorate))],
      [peerName, ...pairs.map(([, peer]) => figureText(peer))],
      [`÷ ${peerName}`, ...pairs.map(([quorate, peer]) => ratioText(quorate, peer))],
    ];
  });
  return markdownTable([
    ["operation", ...rows.map(({ label }) => label)],
    ["unit", ...rows.map(({ unit }) => unit)],
    ...columns,
  ]);
}

export function figureText(figure: Figure): string {
  if (figure === undefined) return "";
  return typeof figure === "number" ? numberText(figure) : "**failed**";
}

function ratioText(quorate: Figure, peer: Figure): string {
  if (typeof quorate !== "number" || typeof peer !== "number") return "";
  const ratio = quorate / peer;
  return ratio < NOTABLE_RATIO ? numberText(ratio) : `**${numberText(ratio)}**`;
}
