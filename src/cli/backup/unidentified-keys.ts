import { completeReadQuorum } from "../../client/calls/bucket-calls.ts";
import type { Bucket, KvClient } from "../../client/client.ts";
import { base64url } from "../../core/encoding/bytes.ts";
import { CliError } from "../exit-code.ts";
import { ROW_TIMEOUT_MS } from "../rows/row-client.ts";
import { parseRow } from "../rows/row.ts";
import { BackupFile } from "./backup-file.ts";
import { backupsWithId } from "./folder.ts";
import { fieldsIn } from "./latest-rows.ts";
import { identityOf } from "./manifest.ts";
import type { RowNumbers } from "./row-numbers.ts";

const CONCURRENT_READS = 256;

/** Yields deleted keys of a bucket. `listed` has its live keys, in base64url. */
export type FindDeleted = (bucket: Bucket, listed: RowNumbers) => AsyncIterable<Uint8Array>;

/**
 * Finds the deleted keys of the directory's last backup, if that does not identify its cluster, as with release 0.7.0.
 * A standby deletes such a key only if a later backup shows that this cluster had it, which its tombstone does.
 */
export async function deletedKeysFinder(
  { clusterId, folder }: Record<"clusterId" | "folder", string>,
  { client, signal }: { readonly client: Pick<KvClient, "get">; readonly signal: AbortSignal },
): Promise<FindDeleted | undefined> {
  const last = (await backupsWithId(clusterId, folder).catch(() => [])).at(-1);
  if (last === undefined || identityOf(last.manifest) !== undefined) return undefined;
  return async function* (bucket, listed) {
    const options = {
      bucket: bucket.name,
      r: completeReadQuorum(bucket),
      timeoutMs: ROW_TIMEOUT_MS,
      signal,
    };
    const deletedOf = async (keys: readonly Uint8Array[]): Promise<readonly Uint8Array[]> => {
      const found = await Promise.all(keys.map((key) => client.get(key, options)));
      return keys.filter((_, at) => found[at]?.kind === "absent" && found[at].deleted);
    };
    try {
      await using file = await BackupFile.open(last.path);
      const missing: Uint8Array[] = [];
      for await (const key of keysIn(file, bucket.name)) {
        if (listed.get(base64url(key)) === undefined) missing.push(key);
        if (missing.length === CONCURRENT_READS) yield* await deletedOf(missing.splice(0));
      }
      yield* await deletedOf(missing);
    } catch (error) {
      // A damaged old backup must not prevent a new one.
      if (!(error instanceof CliError)) throw error;
    }
  };
}

/** The keys of all rows, deletes included. */
export async function* keysIn(file: BackupFile, bucket: string): AsyncGenerator<Uint8Array> {
  for (const block of file.manifest.blocks.filter((one) => one.bucket === bucket)) {
    for (const line of await file.rowsOf(block)) yield parseRow(fieldsIn(line, file)).key;
  }
}
