import { link, mkdir, readdir, rm } from "node:fs/promises";
import { basename, join } from "node:path";
import type { Storage } from "../../../ports/storage.ts";
import { TABLE_OR_LOG } from "./level-options.ts";
import { LevelStorage } from "./level-storage.ts";
import { repairEach } from "./level-child.ts";
import { makePrivateFolder } from "../files/private-folder.ts";

/**
 * Splits a database on which LevelDB aborts into one database per table or log file, so that nothing needs compacting.
 * The files are hard-linked, not copied.
 */
export class DatabaseParts {
  /** Files from which nothing could be read. */
  readonly lost: readonly string[];
  readonly #folder: string;
  readonly #paths: readonly string[];

  private constructor(folder: string, paths: readonly string[], lost: readonly string[]) {
    this.#folder = folder;
    this.#paths = paths;
    this.lost = lost;
  }

  /** @param folder the directory for the parts. It is recreated, and must be on the database's file system. */
  static async take(database: string, folder: string): Promise<DatabaseParts> {
    await rm(folder, { recursive: true, force: true });
    const files = (await readdir(database)).filter((name) => TABLE_OR_LOG.test(name)).toSorted();
    const paths = files.map((name) => join(folder, name));
    await makePrivateFolder(folder);
    for (const [i, path] of paths.entries()) {
      const file = files[i] ?? "";
      await mkdir(path);
      await link(join(database, file), join(path, file));
    }
    const repaired = await repairEach(paths);
    const lost = paths.filter((path) => !repaired.includes(path)).map((path) => basename(path));
    return new DatabaseParts(folder, repaired, lost);
  }

  /** Opens the parts one at a time. */
  async forEach(use: (part: Storage) => Promise<void>): Promise<void> {
    for (const path of this.#paths) {
      const part = await LevelStorage.open(path);
      try {
        await use(part);
      } finally {
        await part.close();
      }
    }
  }

  remove(): Promise<void> {
    return rm(this.#folder, { recursive: true, force: true });
  }
}
