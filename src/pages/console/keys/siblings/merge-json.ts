import { jsonParts } from "../value/content/json-parts.ts";

/** Deeper values are compared as a whole, which limits the recursion. */
const DEPTH_MAX = 100;

/** A value that the merge leaves out, because a newer sibling has another one in its place. */
export interface DroppedValue {
  /** Such as `.address.city`; empty for the whole document. */
  readonly path: string;
  readonly kept: string;
  readonly dropped: string;
}

/** JSON with its literals as they were written: `JSON.parse` would change 9.90 and round long integers. */
type Json =
  | { readonly kind: "literal"; readonly text: string }
  | { readonly kind: "array"; readonly items: readonly Json[] }
  | { readonly kind: "object"; readonly fields: readonly Field[] };

/** The name is a JSON string, with its quotes. */
type Field = readonly [name: string, value: Json];

/**
 * Merges objects field by field and arrays item by item. Where other values differ, the newest wins.
 *
 * @param texts one or more valid JSON documents, the newest first
 */
export function mergeJson(texts: readonly string[]): {
  readonly text: string;
  readonly dropped: readonly DroppedValue[];
} {
  const dropped: DroppedValue[] = [];
  const merged = texts.map(parse).reduce((newer, older) => merge(newer, older, "", dropped));
  return { text: print(merged), dropped };
}

function merge(newer: Json, older: Json, path: string, dropped: DroppedValue[]): Json {
  if (newer.kind === "array" && older.kind === "array") {
    return { kind: "array", items: mergeItems(newer.items, older.items) };
  }
  if (newer.kind === "object" && older.kind === "object") {
    const fields = [...newer.fields];
    const indexOf = new Map(fields.map(([name], index) => [String(JSON.parse(name)), index]));
    for (const [quoted, value] of older.fields) {
      const name = String(JSON.parse(quoted));
      const index = indexOf.get(name) ?? fields.length;
      const own = fields[index];
      fields[index] =
        own === undefined
          ? [quoted, value]
          : [own[0], merge(own[1], value, `${path}.${name}`, dropped)];
    }
    return { kind: "object", fields };
  }
  const values = { kept: print(newer), dropped: print(older) };
  if (values.kept !== values.dropped) dropped.push({ path, ...values });
  return newer;
}

/** Each item occurs as often as in the array that has it most often. */
function mergeItems(newer: readonly Json[], older: readonly Json[]): readonly Json[] {
  const unmatched = new Map<string, number>();
  for (const text of newer.map(print)) unmatched.set(text, (unmatched.get(text) ?? 0) + 1);
  const items = [...newer];
  for (const item of older) {
    const text = print(item);
    const count = unmatched.get(text) ?? 0;
    if (count === 0) items.push(item);
    else unmatched.set(text, count - 1);
  }
  return items;
}

function parse(text: string): Json {
  const tokens = jsonParts(text).map((part) => part.text.trim());
  let at = 0;
  const literal = (): Json => {
    const start = at;
    let open = 0;
    do {
      const token = tokens[at++];
      if (token === "[" || token === "{") open += 1;
      if (token === "]" || token === "}") open -= 1;
    } while (open > 0);
    return { kind: "literal", text: tokens.slice(start, at).join("") };
  };
  const listUntil = <T>(end: string, element: () => T): readonly T[] => {
    const elements: T[] = [];
    at += 1;
    while (tokens[at] !== end) {
      elements.push(element());
      if (tokens[at] === ",") at += 1;
    }
    at += 1;
    return elements;
  };
  const field = (depth: number): Field => {
    const name = tokens[at] ?? "";
    at += 2;
    return [name, value(depth)];
  };
  const value = (depth: number): Json => {
    if (depth === DEPTH_MAX) return literal();
    if (tokens[at] === "[") return { kind: "array", items: listUntil("]", () => value(depth + 1)) };
    if (tokens[at] !== "{") return literal();
    return { kind: "object", fields: listUntil("}", () => field(depth + 1)) };
  };
  return value(0);
}

function print(json: Json): string {
  switch (json.kind) {
    case "literal":
      return json.text;
    case "array":
      return `[${json.items.map(print).join(",")}]`;
    case "object":
      return `{${json.fields.map(([name, value]) => `${name}:${print(value)}`).join(",")}}`;
  }
}
