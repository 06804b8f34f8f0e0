import { stat } from "node:fs/promises";
import { contentsOf } from "../../client/responses/reading.ts";
import { base64url } from "../../core/encoding/bytes.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { RowNumbers } from "../backup/row-numbers.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { keyName } from "../output/json-bytes.ts";
import type { Shell } from "../shell.ts";
import { isExported, type ExportOptions } from "./export-rows.ts";
import { ordered } from "./ordered.ts";
import type { RowClient } from "./row-client.ts";
import { openRowFile } from "./row-file.ts";
import { parseKeyRow, type Fields, type KeyRow } from "./row.ts";

interface CheckOptions extends Pick<
  ExportOptions,
  "concurrency" | "includeLeases" | "r" | "timeoutMs"
> {
  /** For rows that name none. */
  readonly bucket: string;
  /** When the listing began, by a node's clock; undefined: at some time after the older file was written. */
  readonly listedMs: number | undefined;
}

/**
 * The file that an export is about to replace.
 *
 * Invariant: it is replaced only if it is a list of rows, the export has at least half as many as have not expired, and none of its keys is
 * missing from the export although it had a value throughout. A listing that failed halfway looks like a complete one,
 * and the wrong cluster like one whose keys were deleted. The older file may then be the only copy.
 */
export class OlderExport {
  readonly #file: string;
  readonly #writtenMs: number;
  readonly #exported = new RowNumbers();
  #exportedCount = 0;

  private constructor(file: string, writtenMs: number) {
    this.#file = file;
    this.#writtenMs = writtenMs;
  }

  /** @returns undefined if there is nothing to lose */
  static async at(file: string): Promise<OlderExport | undefined> {
    const found = file === "-" ? undefined : await stat(file).catch(() => undefined);
    return found?.isFile() && found.size > 0 ? new OlderExport(file, found.mtimeMs) : undefined;
  }

  /** Records a row of the new export. */
  add(row: KeyRow): void {
    this.#exported.set(nameOf(row), 0);
    this.#exportedCount += 1;
  }

  /** @returns why the new export must not replace it */
  async objection(
    options: CheckOptions,
    { client, shell }: { readonly client: RowClient; readonly shell: Shell },
  ): Promise<string | undefined> {
    const count = { rows: 0 };
    try {
      const dropped = this.#dropped(options.bucket, count, { shell, nowMs: client.now() });
      const reads = ordered(dropped, options.concurrency.base, async (row) =>
        (await this.#wasLive(row, client, options)) ? row : undefined,
      );
      for await (const row of reads) {
        if (row !== undefined)
          return `it has the key ${keyName(row.key)} of bucket '${row.bucket}', which still has a value but was not listed`;
      }
    } catch (error) {
      // The messages may quote the file, which can be any file that was named by mistake, such as a token.
      if (error instanceof KvError) return `its keys cannot be checked (${error.code})`;
      if (!(error instanceof CliError) || error.exitCode !== EXIT.usage) throw error;
      return "it is not an export, or cannot be read";
    }
    if (2 * this.#exportedCount >= count.rows) return undefined;
    return `it has ${count.rows} rows, and this export only ${this.#exportedCount}`;
  }

  /** Its keys that the new export lacks. */
  async *#dropped(
    bucket: string,
    count: { rows: number },
    { shell, nowMs }: { readonly shell: Shell; readonly nowMs: number },
  ): AsyncGenerator<KeyRow> {
    const options = { choice: {}, keysOnly: true, shell, onNote: () => undefined };
    await using rows = await openRowFile(this.#file, options);
    for await (const entry of rows.entries) {
      const fields = entry.fields();
      const own = parseKeyRow(fields);
      const row = { key: own.key, bucket: own.bucket ?? bucket };
      if (!hasExpired(fields, nowMs)) count.rows += 1;
      if (this.#exported.get(nameOf(row)) === undefined) yield row;
    }
  }

  /** A value that was written after the listing began proves nothing: the key may have had none when it was its turn. */
  async #wasLive(
    { bucket, key }: KeyRow,
    client: RowClient,
    { includeLeases, listedMs = this.#writtenMs, r, timeoutMs }: CheckOptions,
  ): Promise<boolean> {
    try {
      const found = await client.get(key, { bucket, r, timeoutMs });
      return (
        isExported(found, includeLeases) &&
        contentsOf(found).some(
          ({ value, lastModified }) =>
            value !== null && !(Date.parse(lastModified ?? "") > listedMs),
        )
      );
    } catch (error) {
      if (hasCode(error, "bucket-not-found")) return false;
      throw error;
    }
  }
}

/** An import would leave such a row out, so nothing is lost with it. */
function hasExpired(fields: Fields | undefined, nowMs: number): boolean {
  const siblings = fields?.get("siblings");
  if (Array.isArray(siblings)) return siblings.every((it) => hasExpired(fieldsOf(it), nowMs));
  const expiresAt = fields?.get("expiresAt");
  return typeof expiresAt === "string" && Date.parse(expiresAt) <= nowMs;
}

function nameOf({ bucket, key }: KeyRow): string {
  return `${bucket}/${base64url(key)}`;
}
