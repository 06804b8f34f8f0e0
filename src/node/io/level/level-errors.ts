import { messageOf, type ErrorCode } from "../../../core/errors.ts";
import { StorageError, type StorageErrorKind } from "../../../ports/storage.ts";

// Classifies the errors of LevelDB and the file system into the three kinds of `StorageError`. A full disk makes the
// node read-only, corruption leads to a repair or a salvage, and any other failure of a write stops the node.

/** The texts of strerror for ENOSPC and EDQUOT, of glibc and of musl: LevelDB passes on the text without the code. */
const NO_SPACE = /No space left on device|[Qq]uota exceeded/;
/** A file of the database is missing, or a table is empty and so cannot be mapped into memory. */
const LOST_FILE = /No such file or directory|\.(ldb|sst): Invalid argument/;

/** The error code with which a node exits after each kind of fatal storage error. */
export const ENDING_CODES = {
  "no-space": "disk-full",
  corruption: "directory-damaged",
  io: "directory-unusable",
} as const satisfies Record<StorageErrorKind, ErrorCode>;

export function storageError(error: unknown): StorageError {
  if (error instanceof StorageError) return error;
  const cause = origin(error);
  const detail = messageOf(cause);
  return new StorageError(kindOf(cause, detail), detail, { cause: error });
}

/** Another process has the database open. */
export function isLocked(error: unknown): boolean {
  return codeOf(origin(error)) === "LEVEL_LOCKED";
}

function kindOf(cause: unknown, detail: string): StorageErrorKind {
  const code = codeOf(cause);
  if (code === "LEVEL_CORRUPTION" || LOST_FILE.test(detail)) return "corruption";
  return code === "ENOSPC" || code === "EDQUOT" || NO_SPACE.test(detail) ? "no-space" : "io";
}

/** When opening fails, the outer error says only that it failed; its cause says why. */
function origin(error: unknown): unknown {
  const cause = error instanceof Error ? error.cause : undefined;
  return cause instanceof Error ? cause : error;
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && "code" in error ? error.code : undefined;
}
