import { join } from "node:path";
import { DecodeError } from "../../../../core/encoding/codec.ts";
import { filesIn, orDamage } from "../format/files.ts";
import { batchEntries, readLog } from "../format/log-file.ts";
import type { Manifest } from "../format/manifest.ts";
import { readSynced } from "./sync-witness.ts";

/**
 * The key of the node's commit position. Only batches with fsync write it, so it shows which batches had one. It must
 * match `POSITION_KEY` in `node/replica/store/identity.ts`: the prefix of all metadata keys, "m", and the name "position".
 */
const POSITION_KEY = "mposition";

/**
 * Looks for fsynced batches that the write-ahead logs have lost. LevelDB would skip them silently and then delete the
 * logs, so this must run before it opens the database. It changes nothing, so a crash cannot lose its finding.
 *
 * Anything may happen to the bytes after the last completed fsync: a power cut can truncate them, or leave zeros or
 * garbage between intact records. All nodes can have such a torn tail at once, and would then wait for each other's
 * resync forever. So a gap counts as damage only with proof that an fsync after it had returned. There are two proofs:
 * the `SyncWitness`, and a later batch with fsync that is followed by another batch, because batches are written one
 * at a time. The second proof also holds if a power cut has set the witness back.
 *
 * @returns a description of the damage, if any
 */
export async function findLogDamage(
  database: string,
  { logNumber }: Pick<Manifest, "logNumber">,
): Promise<string | undefined> {
  const synced = await readSynced(database);
  const logs = await filesIn(database, "log");
  // LevelDB fsyncs the directory before the manifest names a log, and deletes the log only when it names a later one.
  // `logNumber` is the oldest log that is still needed. It is 0 (no log) while the database is being created.
  const isNeeded = (number: number): boolean => number > 0 && number >= logNumber;
  const missing = [logNumber, ...synced.keys()]
    .filter(isNeeded)
    .find((number) => !logs.has(number));
  if (missing !== undefined) return `log ${missing} is missing, or the manifest is truncated`;
  for (const [number, name] of logs) {
    if (number < logNumber) continue;
    const found = await orDamage(inspect(join(database, name)));
    if (found instanceof DecodeError) return `${name}: ${found.message}`;
    const { intactBytes, isGapSynced } = found;
    if (isGapSynced || intactBytes < (synced.get(number) ?? 0)) {
      return `${name}: fsynced writes after byte ${intactBytes} are damaged or missing`;
    }
  }
  return undefined;
}

/**
 * `intactBytes` is the length of the log before its first gap. `isGapSynced` is the second proof above: after the gap
 * there is a batch with fsync, and then another batch.
 */
async function inspect(path: string): Promise<{ intactBytes: number; isGapSynced: boolean }> {
  const found = { intactBytes: 0, isGapSynced: false };
  let hasSyncAfterGap = false;
  await readLog(path, ({ payload, end, isAfterGap }) => {
    if (!isAfterGap) found.intactBytes = end;
    else if (hasSyncAfterGap) found.isGapSynced = true;
    else hasSyncAfterGap = batchEntries(payload).some(({ key }) => key === POSITION_KEY);
  });
  return found;
}
