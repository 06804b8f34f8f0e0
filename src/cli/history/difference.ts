import { structuredPatch } from "diff";
import { sizeText } from "../../core/config/byte-size.ts";
import { equalBytes, utf8Text } from "../../core/encoding/bytes.ts";
import type { Stored } from "./decide.ts";

/** Beyond this many changed lines, comparing takes too long to be worth it. */
const EDITS_MAX = 2_000;
const HEADERS = ["contentType", "contentEncoding", "expiresAt"] as const;

/** What a rollback changes in a key, as lines that start with `-`, `+` or a space. */
export function differenceLines(from: readonly Stored[], to: readonly Stored[]): readonly string[] {
  const [[before], [after]] = [from, to];
  if (before === undefined || after === undefined || from.length + to.length > 2)
    return [
      ...from.flatMap((one) => wholeLines("-", one)),
      ...to.flatMap((one) => wholeLines("+", one)),
    ];
  const headers = HEADERS.filter((name) => before[name] !== after[name]).flatMap((name) => [
    `-(${name}: ${before[name] ?? "none"})`,
    `+(${name}: ${after[name] ?? "none"})`,
  ]);
  return equalBytes(before.value, after.value)
    ? headers
    : [...headers, ...changedLines(before, after)];
}

function changedLines(before: Stored, after: Stored): readonly string[] {
  const [a, b] = [utf8Text(before.value), utf8Text(after.value)];
  const options = { context: 2, maxEditLength: EDITS_MAX };
  const patch = a && b && structuredPatch("", "", `${a}\n`, `${b}\n`, "", "", options);
  if (!patch) return [...wholeLines("-", before), ...wholeLines("+", after)];
  return patch.hunks.flatMap(({ lines }, at) => (at === 0 ? lines : [" …", ...lines]));
}

function wholeLines(sign: "-" | "+", { value }: Stored): readonly string[] {
  const text = value.length === 0 ? "(empty)" : utf8Text(value);
  return (text ?? `(${sizeText(value.length)} of binary data)`)
    .split("\n")
    .map((line) => sign + line);
}
