import { formattedJson, jsonProblem } from "../value/content/json-parts.ts";
import { editable, type Editable } from "../write/line-ends.ts";
import { mergeJson, type DroppedValue } from "./merge-json.ts";

/** Comparing two texts takes a step for each pair of their lines. */
const PAIRS_MAX = 4_000_000;

/** One text in place of several, with everything that it does not preserve. */
export interface Proposal extends Editable {
  readonly dropped: readonly DroppedValue[];
  readonly warnings: readonly string[];
}

/** Merges JSON documents by structure and other texts by line. @param siblings the newest first */
export function merged(siblings: readonly string[]): Proposal {
  const originals = siblings.filter((text) => text !== "");
  const texts = originals.map((text) => text.replaceAll(/\r\n?/g, "\n"));
  const multiline = originals.filter((text) => /[\r\n]/.test(text));
  const lineEnd = multiline[0]?.includes("\r\n") === true ? "\r\n" : "\n";
  const warnings = new Set<string>();
  if (multiline.some((text) => editable(text)?.lineEnd !== lineEnd)) {
    const name = lineEnd === "\n" ? "LF" : "CRLF";
    warnings.add(`The line endings differ. Every line of the merged value ends with ${name}.`);
  }
  const [newest = "", ...older] = texts;
  if (older.length > 0 && texts.every((text) => jsonProblem(text) === undefined)) {
    const { text, dropped } = mergeJson(texts);
    const isIndented = texts.some((each) => each.trim().includes("\n"));
    const end = newest.endsWith("\n") ? "\n" : "";
    const printed = (isIndented ? formattedJson(text) : text) + end;
    return { text: printed, lineEnd, dropped, warnings: [...warnings] };
  }
  const text = older.reduce((newer, next) => joinedLines(newer, next, warnings), newest);
  return { text, lineEnd, dropped: [], warnings: [...warnings] };
}

/** Merges two texts by line. Common lines appear once and in order; between them, the newer text's lines come first. */
function joinedLines(newer: string, older: string, warnings: Set<string>): string {
  const [allA, allB] = [newer.split("\n"), older.split("\n")];
  // Only the part between the common head and the common tail needs the quadratic comparison.
  const shortest = Math.min(allA.length, allB.length);
  let [head, tail] = [0, 0];
  while (head < shortest && allA[head] === allB[head]) head += 1;
  while (head + tail < shortest && allA.at(-1 - tail) === allB.at(-1 - tail)) tail += 1;
  const [a, b] = [allA.slice(head, allA.length - tail), allB.slice(head, allB.length - tail)];
  const isTooLong = a.length * b.length > PAIRS_MAX;
  if (isTooLong) {
    warnings.add(
      "The differing parts are too long to compare line by line. The proposal has each of them in full, so lines may be repeated.",
    );
  }
  const common = isTooLong ? [] : commonLines(a, b);
  const runs = [allA.slice(0, head)];
  let [atA, atB] = [0, 0];
  for (const [endA, endB] of [...common, [a.length, b.length] as const]) {
    runs.push(a.slice(atA, endA), b.slice(atB, endB), a.slice(endA, endA + 1));
    [atA, atB] = [endA + 1, endB + 1];
  }
  return [...runs, allA.slice(allA.length - tail)].flat().join("\n");
}

/** Returns the longest common subsequence of lines, as pairs of indexes into `a` and `b`. */
function commonLines(
  a: readonly string[],
  b: readonly string[],
): readonly (readonly [number, number])[] {
  const width = b.length + 1;
  // The length of the longest common subsequence for each pair of suffixes.
  const lengths = new Uint32Array((a.length + 1) * width);
  const lengthAt = (atA: number, atB: number): number => lengths[atA * width + atB] ?? 0;
  for (let atA = a.length - 1; atA >= 0; atA--) {
    for (let atB = b.length - 1; atB >= 0; atB--) {
      lengths[atA * width + atB] =
        a[atA] === b[atB]
          ? lengthAt(atA + 1, atB + 1) + 1
          : Math.max(lengthAt(atA + 1, atB), lengthAt(atA, atB + 1));
    }
  }
  const pairs: [number, number][] = [];
  let [atA, atB] = [0, 0];
  while (atA < a.length && atB < b.length) {
    if (a[atA] === b[atB]) pairs.push([atA++, atB++]);
    else if (lengthAt(atA + 1, atB) >= lengthAt(atA, atB + 1)) atA += 1;
    else atB += 1;
  }
  return pairs;
}

/** Splits each text into lines, and marks the lines that all texts contain. */
export function compared(
  texts: readonly string[],
): readonly (readonly { readonly line: string; readonly isShared: boolean }[])[] {
  const all = texts.map((text) => text.split("\n"));
  const sets = all.map((lines) => new Set(lines));
  return all.map((lines) =>
    lines.map((line) => ({ line, isShared: sets.every((others) => others.has(line)) })),
  );
}
