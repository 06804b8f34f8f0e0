import { CliError, EXIT } from "../exit-code.ts";

const REASONS = new Map([
  ["ENOENT", "there is no such file or directory"],
  ["EACCES", "permission denied"],
  ["EPERM", "permission denied"],
  ["EISDIR", "it is a directory"],
  ["ENOTDIR", "a part of the path is not a directory"],
  ["ENOSPC", "the disk is full"],
]);

/** The error for a file that the user named and that cannot be used: a mistake on the command line, not a bug. */
export function fileError(verb: "read" | "write", file: string, error: unknown): CliError {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  return new CliError(
    EXIT.usage,
    `cannot ${verb} '${file}': ${REASONS.get(code) ?? String(error)}`,
  );
}
