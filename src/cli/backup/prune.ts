import { readdir, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { backupsWithId, isNamedAs } from "./folder.ts";
import { hasBucket, identityOf, type Manifest } from "./manifest.ts";

const ABANDONED_MS = 24 * 3_600_000;
const NEWEST_KEPT = 2;

/** Removes what killed backups have left. A running one writes to its file far more often than once a day. */
export async function pruneUnfinished(clusterId: string, folder: string): Promise<void> {
  for (const name of await readdir(folder)) {
    if (!isNamedAs("unfinished", clusterId, name)) continue;
    const path = join(folder, name);
    if ((await stat(path)).mtimeMs < Date.now() - ABANDONED_MS) await rm(path, { force: true });
  }
}

/**
 * Removes superseded partial backups, which the operator's retention does not see.
 *
 * Invariant: a file is removed only if it is a partial backup of this cluster under the name that `kv` gave it, two
 * newer backups exist, no backup needs it, and a newer one has each of its buckets that may still exist.
 *
 * @param made the backup that was just written
 * @param seesAll whether its user may list all buckets, so that the others are known to be removed
 */
export async function prunePartial(
  made: Omit<Manifest, "blocks">,
  { folder, seesAll }: { readonly folder: string; readonly seesAll: boolean },
): Promise<void> {
  const all = await backupsWithId(made.clusterId, folder);
  const needed = new Set(all.flatMap(({ manifest }) => manifest.needs.map(({ id }) => id)));
  const own = all.filter(({ manifest }) => identityOf(manifest) === made.identity);
  for (const [at, { path, manifest }] of own.slice(0, -NEWEST_KEPT).entries()) {
    if (manifest.omitted === undefined || !isNamedAs("partial", made.clusterId, path)) continue;
    // After a clock was set back, `made` is not the last one.
    if (needed.has(manifest.id) || manifest.to >= made.to) continue;
    const isSuperseded = manifest.buckets.every(
      ({ properties: { name } }) =>
        (seesAll && !made.omitted?.some(({ bucket }) => bucket === name)) ||
        own.slice(at + 1).some((newer) => hasBucket(newer.manifest, name)),
    );
    if (isSuperseded) await rm(path, { force: true });
  }
}
