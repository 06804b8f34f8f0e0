// Backups that lack a bucket or their users, and the files of those that never finished.
import { readdir, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { EXIT } from "../exit-code.ts";
import type { Output } from "../output/output.ts";
import { backupsWithId, isNamedAs } from "./folder.ts";
import { compareCluster, hasBucket, identityOf, type Manifest } from "./manifest.ts";

const ABANDONED_MS = 24 * 3_600_000;
const NEWEST_KEPT = 2;

interface Backup {
  readonly path: string;
  readonly manifest: Omit<Manifest, "blocks">;
}

/** Warns of the users and the buckets that a backup was meant to have, and lacks. @returns the exit code */
export async function reportAllOmitted(backup: Backup, output: Output): Promise<number> {
  const exitCode = await reportOmitted(backup, output);
  const { usersOmitted } = backup.manifest;
  if (usersOmitted === undefined) return exitCode;
  await output.warn(`the backup does not include the users: ${usersOmitted}`);
  return EXIT.checkFailed;
}

/** Warns of each bucket that a backup lacks, and says where to find it. @returns the exit code */
export async function reportOmitted({ path, manifest }: Backup, output: Output): Promise<number> {
  const { clusterId, omitted } = manifest;
  if (omitted === undefined) return EXIT.ok;
  const nearby = path === "-" ? [] : await backupsWithId(clusterId, dirname(path)).catch(() => []);
  const own = nearby.filter((one) => compareCluster(one.manifest, manifest) !== "other");
  for (const { bucket, reason } of omitted) {
    const other = own.findLast((one) => hasBucket(one.manifest, bucket));
    const where = other
      ? `; its newest copy is in '${other.path}' (restore it with --only ${bucket})`
      : "";
    await output.warn(`the backup is partial: it lacks bucket '${bucket}' (${reason})${where}`);
  }
  return EXIT.checkFailed;
}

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
 * newer backups exist, no backup needs it, and a newer one has each of its buckets. A bucket that is gone may
 * have been removed by mistake.
 *
 * @param made the backup that was just written
 */
export async function prunePartial(made: Omit<Manifest, "blocks">, folder: string): Promise<void> {
  const all = await backupsWithId(made.clusterId, folder);
  const needed = new Set(all.flatMap(({ manifest }) => manifest.needs.map(({ id }) => id)));
  const own = all.filter(({ manifest }) => identityOf(manifest) === made.identity);
  for (const [at, { path, manifest }] of own.slice(0, -NEWEST_KEPT).entries()) {
    if (manifest.omitted === undefined || !isNamedAs("partial", made.clusterId, path)) continue;
    // After a clock was set back, `made` is not the last one.
    if (needed.has(manifest.id) || manifest.to >= made.to) continue;
    const isSuperseded = manifest.buckets.every(({ properties: { name } }) =>
      own.slice(at + 1).some((newer) => hasBucket(newer.manifest, name)),
    );
    if (isSuperseded) await rm(path, { force: true });
  }
}
