import { dirname } from "node:path";
import { base64url } from "../../../core/encoding/bytes.ts";
import { CliError } from "../../exit-code.ts";
import { BackupFile } from "../backup-file.ts";
import type { Chain } from "../chain.ts";
import { backupsWithId } from "../folder.ts";
import { isSameCluster } from "../manifest.ts";
import { RowNumbers } from "../row-numbers.ts";
import { keysIn } from "../unidentified-keys.ts";

/** How many backups outside the chain are read. A standby is rarely more than a few backups behind. */
const EARLIER_FILES_MAX = 8;

/**
 * Finds the keys that the source of a backup once had, for restored values whose write id does not identify their
 * cluster. The evidence is the backup's chain, and the earlier backups in its directory that are certainly of the same
 * cluster. Neither a common directory nor common keys show that: two clusters may both have a key such as `config`.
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
      for await (const key of keysIn(file, bucket)) {
        signal.throwIfAborted();
        keys.set(base64url(key), 0);
      }
    };
    for (const file of this.#chain.files) await add(file);
    for (const path of await this.#earlierFiles()) {
      try {
        await using file = await BackupFile.open(path);
        await add(file);
      } catch (error) {
        // The restore does not need this file. Without its evidence, fewer keys are deleted.
        if (!(error instanceof CliError)) throw error;
      }
    }
    return keys;
  }

  async #earlierFiles(): Promise<readonly string[]> {
    const { files, last } = this.#chain;
    const inChain = new Set(files.map(({ manifest }) => manifest.id));
    // A backup from a pipe has no directory.
    if (last.path === "-" || last.path.startsWith("/dev/")) return [];
    const { clusterId, to } = last.manifest;
    const backups = await backupsWithId(clusterId, dirname(last.path)).catch(() => []);
    return backups
      .filter(({ manifest }) => manifest.to <= to && !inChain.has(manifest.id))
      .filter(({ manifest }) => isSameCluster(manifest, last.manifest))
      .slice(-EARLIER_FILES_MAX)
      .map(({ path }) => path);
  }
}
