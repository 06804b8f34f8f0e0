import type { Fields } from "../row.ts";

/** One row as a file has it, whatever the format of the file. */
export interface Entry {
  /** How messages name it: `line 3`. */
  readonly where: string;
  /** Bytes of the file that were read when it was found. */
  readonly end: number;
  /** @throws CliError that says what is wrong with the row */
  readonly fields: () => Fields;
}
