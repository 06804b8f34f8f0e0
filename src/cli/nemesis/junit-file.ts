import { existsSync, mkdirSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "../../core/errors.ts";
import { suiteXml, type TestCase } from "../../test-bench/report/junit.ts";
import { Interrupted } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";

export interface JunitFile {
  /** The value of `--junit`; undefined if it is not given. */
  readonly file: string | undefined;
  readonly suite: string;
}

/**
 * Runs a test, which replaces the file with its verdicts. Until then the file has an error, so CI finds one for a test
 * that cannot start or is killed, and never the results of an earlier run.
 */
export async function withJunitFile<T>(junit: JunitFile, test: () => Promise<T>): Promise<T> {
  const writeError = (line: string): void =>
    writeJunit(junit, [{ name: "run", result: "error", lines: [line] }]);
  // A pipe must get only one document.
  if (!isStream(junit.file))
    writeError("The run is incomplete: it was killed, or is still running");
  try {
    return await test();
  } catch (error) {
    const cause = `${error instanceof Interrupted ? "interrupted by " : ""}${messageOf(error)}`;
    writeError(`The run has no verdict: ${cause}`);
    throw error;
  }
}

export function writeJunit({ file, suite }: JunitFile, cases: readonly TestCase[]): void {
  if (file === undefined) return;
  try {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, suiteXml(suite, cases));
  } catch (error) {
    throw fileError("write", file, error);
  }
}

function isStream(file = ""): boolean {
  const stats = existsSync(file) ? statSync(file) : undefined;
  return stats !== undefined && (stats.isFIFO() || stats.isCharacterDevice());
}
