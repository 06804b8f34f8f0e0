import type { DatabaseSync, SQLInputValue, SQLOutputValue, StatementSync } from "node:sqlite";
import { messageOf } from "../../../core/errors.ts";
import { CliError, EXIT } from "../../exit-code.ts";

const CACHE_KIB = 64 * 1024;

type TableRow = Readonly<Record<string, SQLOutputValue>>;

/** No later row could be checked either. */
export class TemporaryFileError extends CliError {}

/**
 * The table `keys`, with a row for each `bucket` and `key`, in bounded memory: SQLite moves what exceeds its cache to a
 * temporary file, which it has already unlinked.
 */
export class TemporaryTable implements Disposable {
  readonly #database: DatabaseSync;
  readonly #statements = new Map<string, StatementSync>();

  private constructor(database: DatabaseSync) {
    this.#database = database;
  }

  /** @param columns those after `bucket` and `key` */
  static async open(columns: string): Promise<TemporaryTable> {
    const sqlite = await import("node:sqlite");
    const database = new sqlite.DatabaseSync("");
    database.exec(`
      PRAGMA journal_mode = OFF;
      PRAGMA cache_size = -${CACHE_KIB};
      CREATE TABLE keys (bucket, key, ${columns}, PRIMARY KEY (bucket, key)) WITHOUT ROWID;
      BEGIN`);
    return new TemporaryTable(database);
  }

  /** @returns whether it has changed a row */
  run(sql: string, ...values: readonly SQLInputValue[]): boolean {
    return this.#with(sql, (statement) => statement.run(...values).changes > 0);
  }

  get(sql: string, ...values: readonly SQLInputValue[]): TableRow | undefined {
    return this.#with(sql, (statement) => statement.get(...values));
  }

  all(sql: string): Iterable<TableRow> {
    return this.#with(sql, (statement) => statement.iterate());
  }

  [Symbol.dispose](): void {
    this.#database.close();
  }

  #with<T>(sql: string, use: (statement: StatementSync) => T): T {
    try {
      return use(this.#statements.getOrInsertComputed(sql, () => this.#database.prepare(sql)));
    } catch (error) {
      throw new TemporaryFileError(
        EXIT.internal,
        `cannot write the temporary list of keys: ${messageOf(error)}`,
        "Set TMPDIR to a directory with free space: about 50 bytes and the key for each row.",
      );
    }
  }
}
