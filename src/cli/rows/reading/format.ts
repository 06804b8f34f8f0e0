import { jsonOf } from "../../../core/encoding/json-fields.ts";
import { beginsWithConsulKey } from "./consul.ts";
import type { Peeked } from "./peeked.ts";
import { delimiterOf } from "./table.ts";

/** `before`: bytes up to the first object. */
export type Format =
  | { readonly kind: "empty" | "lines" | "objects" }
  | { readonly kind: "list" | "etcd"; readonly before: number }
  | { readonly kind: "consul"; readonly layout: Format }
  | { readonly kind: "table"; readonly delimiter: string; readonly header: string };

const ETCD = /^\s*\{\s*(?:"header"\s*:\s*\{[^{}]*\}\s*,\s*)?"kvs"\s*:\s*\[/;

export async function formatOf(peeked: Peeked): Promise<Format> {
  const found = await peeked.look((head, isAll) => formatIn(head.toString("latin1"), isAll));
  return found ?? { kind: "lines" };
}

function formatIn(head: string, isAll: boolean): Format | undefined {
  const layout = layoutIn(head, isAll);
  if (layout === undefined || !/^\s*[[{]/.test(head)) return layout;
  const isConsul = beginsWithConsulKey(head, isAll);
  if (isConsul === undefined) return undefined;
  return isConsul ? { kind: "consul", layout } : layout;
}

function layoutIn(head: string, isAll: boolean): Format | undefined {
  if (head === "") return isAll ? { kind: "empty" } : undefined;
  const begin = head.search(/\S/);
  if (begin === -1) return undefined;
  if (head[begin] === "[") return { kind: "list", before: begin + 1 };
  const [first = "", ...others] = head.slice(begin).split(/\r\n|\n|\r/);
  if (others.length === 0 && !isAll) return undefined;
  if (head[begin] !== "{") return tableOrLines(first, isAll ? others : others.slice(0, -1), isAll);
  const etcd = ETCD.exec(head)?.[0].length;
  if (etcd !== undefined) return { kind: "etcd", before: etcd };
  if (jsonOf(Buffer.from(first)) !== undefined) return { kind: "lines" };
  // The second line of a multi-line object never begins with another object.
  const next = others.find((line) => line.trim() !== "");
  if (next === undefined) return isAll ? { kind: "lines" } : undefined;
  return { kind: next.startsWith("{") ? "lines" : "objects" };
}

/** A program may print other text before the first JSON row. Then only that text is rejected, not the rows. */
function tableOrLines(
  first: string,
  others: readonly string[],
  isAll: boolean,
): Format | undefined {
  if (others.some(isRow)) return { kind: "lines" };
  const delimiter = delimiterOf(first);
  const isTable = first.includes(delimiter) && others.some((line) => line.trim() !== "");
  return isTable || isAll ? { kind: "table", delimiter, header: first } : undefined;
}

function isRow(line: string): boolean {
  return /^\s*\{.*"key(?:64)?"/.test(line) && jsonOf(Buffer.from(line)) !== undefined;
}
