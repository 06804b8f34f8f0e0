import { CliError, EXIT } from "../../exit-code.ts";
import type { Terminal } from "../../output/output.ts";
import type { NodeClock } from "../node-clock.ts";
import type { Entry } from "../reading/entry.ts";
import type { Choice } from "../reading/reading.ts";
import { nameOf } from "../reading/unsupported-files.ts";
import { openRowFile } from "../row-file.ts";

/** Where the rows of an import come from. */
export interface Input extends AsyncDisposable {
  /** A stream can be read only once. A server's keys are unique, but a scan may return one twice. */
  readonly kind: "file" | "stream" | "server";
  /** It has the format of an export, and no option hides an expiry field. */
  readonly mayBeExport: boolean;
  /** For the progress bar. */
  readonly bytes: number | "rows only" | undefined;
  /** Reads all rows from the start. @param options `isCheck`: their values are not needed */
  entries(options: { readonly isCheck: boolean; readonly clock: NodeClock }): AsyncGenerator<Entry>;
}

/** `-` is stdin. */
export async function openFileInput(
  file: string,
  choice: Choice,
  { output, shell }: Terminal,
): Promise<Input> {
  const options = { choice, keysOnly: false, shell };
  const first = await openRowFile(file, { ...options, onNote: (text) => void output.note(text) });
  // Not an error: an export of no keys has 0 bytes if it was written to stdout, or by the first release.
  if (first.isEmpty) {
    const advice = "if you expected rows, check the command that wrote it";
    await output.warn(`${nameOf(file)} is empty, so there is nothing to import; ${advice}`);
  }
  if (first.readAs !== undefined) await output.note(first.readAs);
  const checked = await first.version();
  let isUsed = false;
  return {
    kind: first.bytes === undefined ? "stream" : "file",
    mayBeExport:
      first.isJson &&
      choice.ignoreColumn?.some((name) => /^(?:ttl|expiresAt)$/i.test(name)) !== true,
    bytes: first.bytes,
    // The check holds only for the bytes that it has read, and a file that is still growing is incomplete.
    async *entries() {
      await using again = isUsed ? await openRowFile(file, { ...options, onNote() {} }) : undefined;
      isUsed = true;
      const { entries, version } = again ?? first;
      if ((await version()) === checked) yield* entries;
      if ((await version()) === checked) return;
      const advice = "Repeat the import once the file is complete.";
      throw new CliError(EXIT.usage, `${nameOf(file)} has changed during the import`, advice);
    },
    [Symbol.asyncDispose]: () => first[Symbol.asyncDispose](),
  };
}
