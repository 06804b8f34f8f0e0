import { diffLines } from "diff";
import { equalBytes } from "../../../../core/encoding/bytes.ts";
import { formattedJson } from "../value/content/json-parts.ts";
import { seen } from "../value/content/kind.ts";

/** Beyond this many changed lines, a comparison would freeze the page. */
const EDITS_MAX = 2_000;
const CONTEXT_LINES = 3;

/** A value to compare; undefined stands for a key without one. */
export type Side =
  | {
      readonly value: Uint8Array;
      readonly contentType: string | undefined;
      readonly contentEncoding: string | undefined;
      readonly expiresAt: string | undefined;
    }
  | undefined;

export interface Chunk {
  /** `note` is not a part of either value. */
  readonly kind: "added" | "note" | "removed" | "same";
  readonly text: string;
}

const HEADERS = [
  ["contentType", "Content type"],
  ["contentEncoding", "Content encoding"],
  ["expiresAt", "Expiry"],
] as const;

/** The lines that differ, with a few around them. JSON is indented first, so that one changed field is one line. */
export function differenceOf(from: Side, to: Side): readonly Chunk[] {
  if (from === undefined || to === undefined) {
    if (from === to) return [note("Neither has a value.")];
    const only = note(from === undefined ? "No value before." : "No value afterwards.");
    return [only, ...lineChunks(textOf(from), textOf(to))];
  }
  const headers = HEADERS.filter(([name]) => from[name] !== to[name]).map(([name, title]) =>
    note(`${title}: ${from[name] ?? "none"} → ${to[name] ?? "none"}`),
  );
  if (equalBytes(from.value, to.value)) return [...headers, note("The values are the same.")];
  const [a, b] = [textOf(from), textOf(to)];
  if (a !== undefined && a === b) return [...headers, note("They differ only in white space.")];
  return [...headers, ...lineChunks(a, b)];
}

/** @returns undefined unless it is text */
function textOf(side: Side): string | undefined {
  if (side === undefined) return "";
  if (side.contentEncoding !== undefined) return undefined;
  const { kind, text } = seen(side.value, side.contentType);
  return text && `${kind === "json" ? formattedJson(text) : text}\n`;
}

function lineChunks(a: string | undefined, b: string | undefined): readonly Chunk[] {
  if (a === undefined || b === undefined) return [note("Binary or compressed data is not shown.")];
  const changes = diffLines(a, b, { maxEditLength: EDITS_MAX });
  if (changes === undefined)
    return [note(`More than ${EDITS_MAX.toLocaleString("en")} lines differ.`)];
  return changes.flatMap(({ added, removed, value }): readonly Chunk[] => {
    const text = value.replace(/\n$/, "");
    return added || removed ? [{ kind: added ? "added" : "removed", text }] : shortened(text);
  });
}

function shortened(text: string): readonly Chunk[] {
  const lines = text.split("\n");
  const hidden = lines.length - 2 * CONTEXT_LINES;
  if (hidden < 2) return [{ kind: "same", text }];
  return [
    { kind: "same", text: lines.slice(0, CONTEXT_LINES).join("\n") },
    note(`${hidden.toLocaleString("en")} unchanged lines`),
    { kind: "same", text: lines.slice(-CONTEXT_LINES).join("\n") },
  ];
}

function note(text: string): Chunk {
  return { kind: "note", text };
}
