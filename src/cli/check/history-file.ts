import { parseHistory } from "../../checker/lines/history-lines.ts";
import type { History } from "../../checker/history.ts";
import { onOneLine } from "../../checker/wording.ts";
import { utf8Text } from "../../core/encoding/bytes.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { Output } from "../output/output.ts";
import { linesOf } from "../rows/lines.ts";
import { openSource } from "../rows/source.ts";
import type { Shell } from "../shell.ts";

/** Replaces a line that is too long or not UTF-8. It is not JSON, so the line counts as malformed. */
const UNREADABLE = "\0";

/**
 * Reads one history from all the files; `-` is stdin.
 *
 * @throws when lines are malformed, after a warning about each: half a history proves nothing.
 */
export async function readHistory(
  files: readonly string[],
  { output, shell }: { readonly output: Output; readonly shell: Shell },
): Promise<History> {
  const texts: (readonly string[])[] = [];
  for (const file of files) texts.push(await textsOf(file, shell));
  const parsed = parseHistory(...texts);
  if (parsed.kind === "history") return parsed.history;
  for (const { file, line, problem } of parsed.lines) {
    const name = files[file] === "-" ? "stdin" : files[file];
    const where = line === 0 ? name : `${name}, line ${line}`;
    await output.warn(`${where}: ${onOneLine(problem)}`);
  }
  const count = parsed.lines.length;
  throw new CliError(
    EXIT.usage,
    `${count} malformed ${count === 1 ? "line" : "lines"}: nothing was checked`,
    "`kv help check` describes the format.",
  );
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
