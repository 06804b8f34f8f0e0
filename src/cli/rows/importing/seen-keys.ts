import { hash } from "node:crypto";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import type { BucketRow } from "../row-writer.ts";
import { TemporaryTable } from "./temporary-table.ts";

/** 96 bits, in base64. */
const DIGEST_LENGTH = 16;
const INSERT = "INSERT OR IGNORE INTO keys VALUES (?, ?, ?, ?)";
const SELECT = "SELECT digest, place FROM keys WHERE bucket = ? AND key = ?";

export interface Repeat {
  /** The first row of the key. */
  readonly where: string;
  readonly isEqual: boolean;
}

/** Finds the rows that repeat a key, in bounded memory. */
export class SeenKeys implements Disposable {
  readonly #table: TemporaryTable;

  private constructor(table: TemporaryTable) {
    this.#table = table;
  }

  static async open(): Promise<SeenKeys> {
    return new SeenKeys(await TemporaryTable.open("digest, place"));
  }

  /** @returns undefined if the key is new */
  add(row: BucketRow, where: string): Repeat | undefined {
    const [{ bucket, key }, digest] = [row, digestOf(row)];
    if (this.#table.run(INSERT, bucket, key, digest, where)) return undefined;
    const first = this.#table.get(SELECT, bucket, key);
    return { where: String(first?.["place"]), isEqual: first?.["digest"] === digest };
  }

  [Symbol.dispose](): void {
    this.#table[Symbol.dispose]();
  }
}

function digestOf({ contents }: BucketRow): string {
  let text = "";
  for (const { value, contentType, contentEncoding, expiresAt, ttlSeconds } of contents) {
    text += `${contentType}\n${contentEncoding}\n${expiresAt}\n${ttlSeconds}\n${value?.length}\n`;
    if (value !== null) text += latin1Text(value);
  }
  return hash("sha256", text, "base64").slice(0, DIGEST_LENGTH);
}
