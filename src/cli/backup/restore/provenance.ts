import { createHash, randomUUID } from "node:crypto";
import type { KeyValue, ReadResult } from "../../../client/client.ts";

/**
 * Distinguishes restored values from those that clients wrote. Every write of a restore has a write id that names the
 * source bucket, and the nodes store that id with the value. Timestamps would not work: a restored value gets the
 * timestamp of the restore.
 */
export class Provenance {
  readonly #prefix: string;

  /** @param source the cluster and the bucket of which the backup was taken */
  constructor(source: { readonly clusterId: string; readonly bucket: string }) {
    const hash = createHash("sha256").update(`${source.clusterId}/${source.bucket}`);
    // Later releases must recognise this prefix.
    this.#prefix = `restore:${hash.digest("hex").slice(0, 10)}:`;
  }

  /** Unique among the writes of a key, and no longer than a UUID. */
  newWriteId(): string {
    return `${this.#prefix}${randomUUID().slice(-17)}`;
  }

  /** Whether the key has a value, and all its values were restored from a backup of this source. */
  isRestored(entry: ReadResult | KeyValue): boolean {
    if (entry.kind === "absent") return false;
    const versions = entry.kind === "siblings" ? entry.siblings : [entry];
    return versions.every(({ writeId }) => writeId?.startsWith(this.#prefix) === true);
  }
}
