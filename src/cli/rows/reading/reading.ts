import type { Fields } from "../row.ts";
import type { IgnoredColumns } from "./ignored-columns.ts";

/** The format options that the user gave. The rest is detected from the file. */
export interface Choice {
  /** undefined: detected from the file, else UTF-8. */
  readonly encoding?: string | undefined;
  readonly delimiter?: string | undefined;
  /** Names of the columns, for a table without a header. */
  readonly columns?: readonly string[] | undefined;
  readonly keyColumn?: string | undefined;
  readonly valueColumn?: string | undefined;
  readonly ignoreColumn?: readonly string[] | undefined;
}

export interface Reading {
  /** Without a byte order mark. */
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Bytes of the file that were read by now. */
  readonly read: () => number;
  /** The encoding is known, so the chunks must be UTF-8 and no code page is guessed. */
  readonly isDeclared: boolean;
  /** Gets the name of each row that is not UTF-8, and was read as text from Windows. */
  readonly onAnsi: (where: string) => void;
  /** Each text is shown only once. */
  readonly onNote: (text: string) => void;
  readonly ignored: IgnoredColumns;
  /**
   * Finds a row's fields among those of a JSON object; undefined: they are the row's.
   * @param text returns the whole object, as the file has it
   */
  readonly pick: ((fields: Fields, text: () => string) => Fields) | undefined;
}
