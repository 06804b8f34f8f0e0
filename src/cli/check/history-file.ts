import { parseHistory } from "../../checker/lines/history-lines.ts";
import type { MalformedLine } from "../../checker/lines/history-lines.ts";
import type { History } from "../../checker/history.ts";
import { onOneLine, quoted } from "../../checker/wording.ts";
import { utf8Text } from "../../core/encoding/bytes.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { Report } from "../../harness/report/report.ts";
import type { Output } from "../output/output.ts";
import { linesOf } from "../rows/lines.ts";
import { openSource } from "../rows/source.ts";
import type { Shell } from "../shell.ts";

/** Replaces a line that is too long or not UTF-8. It is not JSON, so the line counts as malformed. */
const UNREADABLE = "\0";
/** A map with a keyword as its first key, perhaps tagged or in a collection. JSON never starts so. */
const EDN_START = /^[\s,[(]*(#[\w./-]+\s*)?\{\s*:/;
const PROBLEMS_MAX = 20;

export interface HistoryFile extends Pick<Report, "faults" | "untimed"> {
  readonly history: History;
  /** It is a Jepsen history: values may repeat, and nothing is known of quorums. */
  readonly plainValues: boolean;
}

/**
 * Reads one history from all the files; `-` is stdin.
 *
 * @throws when lines are malformed, after a warning about each problem: half a history proves nothing.
 */
export async function readHistory(
  files: readonly string[],
  { output, shell }: { readonly output: Output; readonly shell: Shell },
): Promise<HistoryFile> {
  const texts: (readonly string[])[] = [];
  for (const file of files) texts.push(await textsOf(file, shell));
  const names = files.map((file) => (file === "-" ? "stdin" : file));
  const [first = []] = texts;
  const code = first.filter((line) => !/^\s*(;|$)/.test(line));
  if (EDN_START.test(code.slice(0, 3).join("\n"))) return readEdn(first, names);
  const parsed = parseHistory(...texts);
  if (parsed.kind === "history") return { history: parsed.history, faults: [], plainValues: false };
  for (const problem of problemsOf(parsed.lines, names)) await output.warn(problem);
  const count = parsed.lines.length;
  throw new CliError(
    EXIT.usage,
    `${count} malformed ${count === 1 ? "line" : "lines"}: nothing was checked`,
    "`kv help check` describes the format.",
  );
}

export function historyOfKey(history: History, key: string): History {
  const operations = history.operations.filter((it) => it.key === key);
  const collections = history.collections?.filter((it) => it.key === key) ?? [];
  if (operations.length + collections.length === 0) {
    throw new CliError(EXIT.usage, `the history has no operation on key ${quoted(key)}`);
  }
  const replicas = history.replicas.map(({ node, records }) => ({
    node,
    records: new Map([...records].filter(([name]) => name === key)),
  }));
  return { operations, collections, replicas };
}

async function readEdn(
  lines: readonly string[],
  [name, replicas]: readonly string[],
): Promise<HistoryFile> {
  if (replicas !== undefined)
    throw new CliError(EXIT.usage, "--replicas does not apply to a Jepsen history");
  const { EdnError, parseJepsenHistory } = await import("../../harness/edn/read-edn.ts");
  try {
    if (lines.includes(UNREADABLE)) {
      throw new EdnError(`line ${lines.indexOf(UNREADABLE) + 1} is too long or not UTF-8`);
    }
    return { ...parseJepsenHistory(lines.join("\n")), plainValues: true };
  } catch (error) {
    if (!(error instanceof EdnError)) throw error;
    throw new CliError(
      EXIT.usage,
      `${name}: ${onOneLine(error.message)}`,
      "Nothing was checked. `kv help check` describes the format.",
    );
  }
}

/** Each problem once per file, because a history from another tool has the same one on every line. */
function problemsOf(lines: readonly MalformedLine[], names: readonly string[]): readonly string[] {
  const groups = new Map<string, { readonly first: MalformedLine; more: number }>();
  for (const line of lines) {
    const id = `${line.file} ${line.problem}`;
    const group = groups.get(id);
    if (group === undefined) groups.set(id, { first: line, more: 0 });
    else group.more += 1;
  }
  const problems = [...groups.values()].slice(0, PROBLEMS_MAX).map(({ first, more }) => {
    const where =
      first.line === 0 ? "" : `, line ${first.line}${more === 0 ? "" : ` and ${more} more`}`;
    return `${names[first.file]}${where}: ${onOneLine(first.problem)}`;
  });
  const rest = groups.size - problems.length;
  return rest === 0 ? problems : [...problems, `and ${rest} other problems`];
}

/** All lines of the file. Blank ones, which the source leaves out, are put back so that line numbers stay right. */
async function textsOf(file: string, shell: Shell): Promise<readonly string[]> {
  const texts: string[] = [];
  await using source = await openSource(file, shell);
  for await (const { number, bytes } of linesOf(source.chunks)) {
    while (texts.length < number - 1) texts.push("");
    texts.push((bytes && utf8Text(bytes)) ?? UNREADABLE);
  }
  return texts;
}
