import { dirname } from "node:path";
import { base64url } from "../../../core/encoding/bytes.ts";
import { CliError } from "../../exit-code.ts";
import { parseRow } from "../../rows/row.ts";
import { BackupFile } from "../backup-file.ts";
import type { Chain } from "../chain.ts";
import { backupsWithId, useOf } from "../folder.ts";
import { fieldsIn } from "../latest-rows.ts";
import { identityOf, isSameCluster } from "../manifest.ts";
import { RowNumbers } from "../row-numbers.ts";

/** How many backups outside the chain are read. A standby is rarely more than a few backups behind. */
const EARLIER_FILES_MAX = 8;

/**
 * Finds the keys that the source of a backup once had, for restored values whose write id does not identify their
 * cluster. The evidence is the backup's chain, and the earlier backups in its directory that are certainly of the same
 * cluster.
 *
 * A backup by 0.7.0 may not identify its cluster either. It counts if the directory shows no second cluster, and its
 * rows show the same data (`#resembles`). A key that is deleted on that evidence is still in that file.
 */
export class SourceHistory {
  readonly #chain: Chain;

  constructor(chain: Chain) {
    this.#chain = chain;
  }

  /** @returns the keys in base64url */
  async keysOf(bucket: string, signal: AbortSignal): Promise<RowNumbers> {
    const keys = new RowNumbers();
    const add = async (file: BackupFile): Promise<void> => {
      for await (const line of linesIn(file, bucket, signal))
        keys.set(base64url(parseRow(fieldsIn(line, file)).key), 0);
    };
    for (const file of this.#chain.files) await add(file);
    for (const path of await this.#earlierFiles()) {
      try {
        await using file = await BackupFile.open(path);
        const isSame = isSameCluster(file.manifest, this.#chain.last.manifest);
        if (isSame || (await this.#resembles(file, bucket, signal))) await add(file);
      } catch (error) {
        // The restore does not need this file. Without its evidence, fewer keys are deleted.
        if (!(error instanceof CliError)) throw error;
      }
    }
    return keys;
  }

  /**
   * Whether most rows of the chain are in the file, with the same value, and make up at least half of it. A few common
   * rows prove nothing: two clusters may both have a key such as `config`.
   */
  async #resembles(earlier: BackupFile, bucket: string, signal: AbortSignal): Promise<boolean> {
    const lines = new RowNumbers();
    let [before, now, common] = [0, 0, 0];
    for await (const line of linesIn(earlier, bucket, signal)) lines.set(line, before++);
    for (const file of this.#chain.files) {
      for await (const line of linesIn(file, bucket, signal)) {
        now += 1;
        if (lines.get(line) !== undefined) common += 1;
      }
    }
    return 2 * common > now && 2 * common >= before;
  }

  async #earlierFiles(): Promise<readonly string[]> {
    const { files, last } = this.#chain;
    const inChain = new Set(files.map(({ manifest }) => manifest.id));
    // A backup from a pipe has no directory.
    if (last.path === "-" || last.path.startsWith("/dev/")) return [];
    const { clusterId, to } = last.manifest;
    const backups = await backupsWithId(clusterId, dirname(last.path)).catch(() => []);
    const earlier = backups.filter(
      ({ manifest }) => manifest.to <= to && !inChain.has(manifest.id),
    );
    const certain = earlier.filter(({ manifest }) => isSameCluster(manifest, last.manifest));
    const isSingle =
      earlier.length > 0 && (await useOf(clusterId, dirname(last.path))) === "single";
    const possible = earlier.filter(
      (one) => isSingle && !certain.includes(one) && identityOf(one.manifest) === undefined,
    );
    return [certain, possible]
      .flatMap((some) => some.slice(-EARLIER_FILES_MAX))
      .map(({ path }) => path);
  }
}

/** All rows of the bucket, deletes included. */
async function* linesIn(
  file: BackupFile,
  bucket: string,
  signal: AbortSignal,
): AsyncGenerator<string> {
  for (const block of file.manifest.blocks.filter((one) => one.bucket === bucket)) {
    signal.throwIfAborted();
    yield* await file.rowsOf(block);
  }
}
