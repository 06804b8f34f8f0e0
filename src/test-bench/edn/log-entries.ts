import type { EDNVal } from "edn-data";
import { EdnError, formsOf, type Entry } from "./edn-entries.ts";
import { LOGGED_OPERATION } from "./jepsen-form.ts";

/** The layout before the logger's name differs between versions, and between the console and jepsen.log. */
const LOGGER = /\bjepsen\.(?:util|print)(?::|\s+-)?\s+/;
const TEST_START = /\bjepsen\.core\W+Running test\b/;
const OPERATION_START = /^(?:\d+|:nemesis)\s+:/;
/** Two of process, type and function, or a line that ends after its process. Skipping one could hide a violation. */
const DAMAGED_OPERATIONS: readonly RegExp[] = [
  /^(?:\d+|:?nemesis)(?:\W*(?:invoke|ok|fail|info)\b|$)/i,
  /^\d+\s+(?:\S+\s+)?(?::\w|(?:read|write|cas)\b)/,
  /^(?:\S+\s+)?:?(?:invoke|ok|fail|info)\s+:?(?:read|write|cas)\b/,
];
const COLUMNS = /^(\d+|:nemesis)\s+:(\S+)\s+:?(\S+)\s+(.+)$/s;
const TOKEN = /"(?:[^"\\]|\\.)*"|#[\w./-]+ ?|[[\](){}\s]/g;

export interface LogEntries {
  readonly entries: readonly Entry[];
  /** The line of each entry, from 1. */
  readonly lines: readonly number[];
  /** The number of non-blank lines that are not operations. */
  readonly skipped: number;
}

/** The operations in jepsen.log or history.txt: process, type, function, value and perhaps an error. */
export function logEntriesOf(text: string): LogEntries {
  const all = text.split(/\r\n|\n|\r/).map((line) => line.trim());
  if (all.filter((line) => TEST_START.test(line)).length > 1) {
    throw new EdnError("the log has several tests: check the history file of each one");
  }
  const isLog = all.some((line) => LOGGER.test(line) && OPERATION_START.test(messageOf(line)));
  const entries: Entry[] = [];
  const lines: number[] = [];
  for (const [index, line] of all.entries()) {
    // The analysis at the end of a log may repeat operations, without the logger's name.
    if (isLog && OPERATION_START.test(line)) continue;
    const message = isLog ? messageOf(line) : line;
    const isDamaged =
      (!isLog || LOGGER.test(line)) && DAMAGED_OPERATIONS.some((it) => it.test(message));
    if (!isDamaged && !OPERATION_START.test(message) && !LOGGED_OPERATION.test(line)) continue;
    entries.push(entryOf(message, index + 1));
    lines.push(index + 1);
  }
  return { entries, lines, skipped: all.filter((line) => line !== "").length - entries.length };
}

function messageOf(line: string): string {
  const logger = LOGGER.exec(line);
  return logger === null ? line : line.slice(logger.index + logger[0].length);
}

function entryOf(message: string, line: number): Entry {
  const [, process, type = "", f = "", rest = ""] = COLUMNS.exec(message) ?? [];
  if (process === undefined) {
    throw new EdnError(`line ${line} is not an operation such as "0 :invoke :write 1"`);
  }
  const isNemesis = process === ":nemesis";
  const end = endOfValue(rest);
  // A nemesis may print any Java object, and its value is only shown.
  const [value] = formsOf(rest.slice(0, end)) ?? (isNemesis ? [rest] : []);
  if (value === undefined) throw new EdnError(`line ${line}: the value is not valid EDN`);
  if (LOGGED_OPERATION.test(rest.slice(end)))
    throw new EdnError(`line ${line} has several operations`);
  return new Map<string, EDNVal>([
    ["process", isNemesis ? { key: "nemesis" } : Number(process)],
    ["type", { key: type }],
    ["f", { key: f }],
    ["value", value],
    ["error", rest.slice(end).trim().replace(/^:/, "") || null],
  ]);
}

/** The error after the value is free text, and a log that was copied from a terminal has no tab before it. */
function endOfValue(text: string): number {
  let depth = 0;
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    if ("[({".includes(token)) depth += 1;
    else if ("])}".includes(token)) depth -= 1;
    else if (depth === 0 && token.trim() === "") return index;
  }
  return text.length;
}
