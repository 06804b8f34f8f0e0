import { equalBytes } from "../../core/encoding/bytes.ts";
import { parseFileJson } from "../../core/encoding/file-json.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import type { Entry } from "../rows/reading/entry.ts";
import { parseKeyRow, type Fields } from "../rows/row.ts";
import { Damaged, type BackupFile } from "./backup-file.ts";
import type { Chain } from "./chain.ts";
import { RowNumbers } from "./row-numbers.ts";
import { fullBackupAt, type Block } from "./manifest.ts";

/** One block of one backup: the unit of reading and of resuming. */
interface Part {
  readonly file: BackupFile;
  readonly block: Block;
}

export interface BackupEntry extends Entry {
  /** The number of its part, from 1. */
  readonly part: number;
}

interface Selection {
  /** The first part to be read, from 1. */
  readonly from?: number;
  readonly bucket?: string;
  /** Called for each key that is skipped because its final state is deleted or expired. */
  readonly onDelete?: (bucket: string) => void;
}

/**
 * Merges a chain of backups into the latest row of each key. A key whose final state is deleted has no row, so a restore
 * never exposes a value that had been replaced or deleted.
 */
export class LatestRows {
  readonly #parts: readonly Part[];
  /** By bucket: the last row number of each key that appears in a change block. Other keys have only their listing row. */
  readonly #lastOf = new Map<string, RowNumbers>();
  readonly #prefix: Uint8Array | undefined;

  /**
   * @param buckets the buckets to include
   * @param prefix includes only the keys that begin with it
   */
  constructor(
    { files, last }: Pick<Chain, "files" | "last">,
    buckets: readonly string[],
    prefix?: Uint8Array,
  ) {
    this.#prefix = prefix;
    const begins = new Map(
      last.manifest.buckets
        .filter(({ properties }) => buckets.includes(properties.name))
        .map(({ properties: { name } }) => [
          name,
          fullBackupAt(
            files.map(({ manifest }) => manifest),
            name,
          ),
        ]),
    );
    this.#parts = files.flatMap((file, at) =>
      file.manifest.blocks
        .filter(({ bucket }) => at >= (begins.get(bucket) ?? Infinity))
        .map((block) => ({ file, block })),
    );
  }

  get parts(): number {
    return this.#parts.length;
  }

  /** The compressed size of the rows. */
  get bytes(): number {
    return this.#parts.reduce((sum, { block }) => sum + block.bytes, 0);
  }

  /** Reads all change blocks to find the last row of each key. */
  async prepare(signal: AbortSignal): Promise<void> {
    let number = 0;
    for (const { file, block } of this.#parts) {
      signal.throwIfAborted();
      if (block.isNews) {
        const ofBucket = this.#lastOf.getOrInsertComputed(block.bucket, () => new RowNumbers());
        for (const [at, line] of (await file.rowsOf(block)).entries()) {
          ofBucket.set(nameOf(fieldsIn(line, file)), number + at);
        }
      }
      number += block.rows;
    }
  }

  async *entries({ from = 1, bucket, onDelete }: Selection = {}): AsyncGenerator<BackupEntry> {
    let [number, begin] = [0, 0];
    for (const [index, { file, block }] of this.#parts.entries()) {
      const [part, first] = [index + 1, number];
      number += block.rows;
      const before = begin;
      begin += block.bytes;
      if (part < from || (bucket !== undefined && block.bucket !== bucket)) continue;
      const lastOf = this.#lastOf.get(block.bucket);
      for (const [at, line] of (await file.rowsOf(block)).entries()) {
        const fields = fieldsIn(line, file);
        const last = lastOf?.get(nameOf(fields));
        const counts = block.isNews ? last === first + at : last === undefined;
        if (!counts || !this.#includes(fields)) continue;
        if (isDelete(fields)) {
          onDelete?.(block.bucket);
          continue;
        }
        const where = `${file.path}, part ${part}, row ${at + 1}`;
        const end = before + (block.bytes * (at + 1)) / block.rows;
        yield { part, where, end, fields: () => fields };
      }
    }
  }

  #includes(fields: Fields): boolean {
    const prefix = this.#prefix;
    if (prefix === undefined) return true;
    return equalBytes(parseKeyRow(fields).key.subarray(0, prefix.length), prefix);
  }
}

export function fieldsIn(line: string, { path }: BackupFile): Fields {
  const fields = fieldsOf(parseFileJson(line));
  if (fields === undefined) throw new Damaged(`'${path}' has a row that is not a JSON object`);
  return fields;
}

/** Identifies a key. A backup always encodes the same key in the same way. */
function nameOf(fields: Fields): string {
  return JSON.stringify([fields.get("key"), fields.get("key64")]);
}

function isDelete(fields: Fields): boolean {
  const siblings = fields.get("siblings");
  return Array.isArray(siblings) && siblings.every((one) => fieldsOf(one)?.get("value") === null);
}
