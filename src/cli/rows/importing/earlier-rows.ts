import { hash } from "node:crypto";
import { latin1Text } from "../../../core/encoding/bytes.ts";
import type { BucketRow } from "../row-writer.ts";
import type { Content } from "../row.ts";
import { TemporaryTable } from "./temporary-table.ts";

/**
 * With `--keep-last`, only the last row of a key counts, and an import cannot tell that a row is the last. So a later row
 * may replace the values of an earlier one, and a row that conflicts with its key is refused only at the end.
 */
export class EarlierRows implements Disposable {
  readonly #table: TemporaryTable;

  private constructor(table: TemporaryTable) {
    this.#table = table;
  }

  static async open(): Promise<EarlierRows> {
    return new EarlierRows(await TemporaryTable.open("digest, place, conflict"));
  }

  /** Records that the key has these values because of a row, which settles any conflict. */
  stored({ bucket, key }: BucketRow, contents: Values): void {
    const sql = "REPLACE INTO keys VALUES (?, ?, ?, NULL, NULL)";
    this.#table.run(sql, bucket, key, digestOf(contents));
  }

  conflicted({ bucket, key }: BucketRow, where: string, conflict: string): void {
    this.#table.run("REPLACE INTO keys VALUES (?, ?, NULL, ?, ?)", bucket, key, where, conflict);
  }

  has({ bucket, key }: BucketRow): boolean {
    return this.#table.get(SELECT, bucket, key) !== undefined;
  }

  /** Whether these values of the key are those of an earlier row. */
  isOwn({ bucket, key }: BucketRow, contents: Values): boolean {
    return this.#table.get(SELECT, bucket, key)?.["digest"] === digestOf(contents);
  }

  /** The conflicts that no later row has settled. */
  *conflicts(): Generator<{ readonly where: string; readonly conflict: string }> {
    for (const row of this.#table.all("SELECT place, conflict FROM keys WHERE place NOT NULL"))
      yield { where: String(row["place"]), conflict: String(row["conflict"]) };
  }

  [Symbol.dispose](): void {
    this.#table[Symbol.dispose]();
  }
}

const SELECT = "SELECT digest FROM keys WHERE bucket = ? AND key = ?";

type Values = readonly Pick<Content, "value">[];

function digestOf(contents: Values): string {
  const texts = contents.flatMap(({ value }) => (value === null ? [] : latin1Text(value)));
  return hash("sha256", JSON.stringify(texts.toSorted()), "base64");
}
