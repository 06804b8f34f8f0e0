import { createHash, randomBytes } from "node:crypto";
import type { KeyValue, ReadResult } from "../../../client/client.ts";
import type { ClusterName } from "../manifest.ts";

/** Where the values of a key came from, as seen from the backup that is being restored. */
export type Origin =
  /** A restore of the same bucket of the same cluster. */
  | "own"
  /** A restore of the same bucket and cluster id, but the value or this backup has no cluster identity. */
  | "unidentified"
  /** A restore of the same bucket of another cluster with the same id. */
  | "other-cluster"
  /** A client, or a restore of another bucket or cluster id. */
  | "unrelated";

/** A key with several values has the first of these origins that any of them has. */
const MOST_PROTECTED_FIRST: readonly Origin[] = [
  "unrelated",
  "other-cluster",
  "unidentified",
  "own",
];

/**
 * Distinguishes restored values from those that clients wrote. Every write of a restore has a write id that names the
 * source bucket, and the nodes store that id with the value. Timestamps would not work: a restored value gets the
 * timestamp of the restore. Later releases must recognise both forms:
 *
 *     restore:HASH(cluster id, bucket):HASH(cluster identity):RANDOM
 *     restore:HASH(cluster id, bucket):RANDOM      without an identity, and in releases 0.6.0 and 0.7.0
 */
export class Provenance {
  readonly #prefix: string;
  readonly #identity: string | undefined;

  /** @param source the cluster and the bucket of which the backup was taken */
  constructor({ clusterId, identity, bucket }: ClusterName & { readonly bucket: string }) {
    this.#prefix = `restore:${sha256Hex(`${clusterId}/${bucket}`).slice(0, 10)}:`;
    this.#identity = identity === undefined ? undefined : sha256Hex(identity).slice(0, 8);
  }

  /** Unique among the writes of a key, and no longer than a UUID. */
  newWriteId(): string {
    const identity = this.#identity === undefined ? "" : `${this.#identity}:`;
    return `${this.#prefix}${identity}${randomBytes(6).toString("base64url")}`;
  }

  originOf(entry: ReadResult | KeyValue): Origin {
    if (entry.kind === "absent") return "unrelated";
    const versions = entry.kind === "siblings" ? entry.siblings : [entry];
    const origins = new Set(versions.map(({ writeId }) => this.#originOfWrite(writeId)));
    return MOST_PROTECTED_FIRST.find((origin) => origins.has(origin)) ?? "unrelated";
  }

  /** Whether an interrupted restore of this backup may have written the key. That is not enough to delete it. */
  mayBeOwn(entry: ReadResult | KeyValue): boolean {
    const origin = this.originOf(entry);
    return origin === "own" || origin === "unidentified";
  }

  #originOfWrite(writeId: string | undefined): Origin {
    if (writeId?.startsWith(this.#prefix) !== true) return "unrelated";
    const [identity, random] = writeId.slice(this.#prefix.length).split(":");
    if (random === undefined || this.#identity === undefined) return "unidentified";
    return identity === this.#identity ? "own" : "other-cluster";
  }
}

function sha256Hex(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
