import { latin1Text } from "../../core/encoding/bytes.ts";
import type { BucketName, Key } from "../../core/ids.ts";
import { bucketOfRecordKey, keyOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import { Watch } from "../watching/watches.ts";

interface Waiting {
  readonly watch: Watch;
  /** As latin1 text. */
  readonly prefix: string;
}

export class WaitingSubscribers {
  readonly #byBucket = new Map<BucketName, Set<Waiting>>();

  /** Called when this node's record of the key has changed. */
  changed(key: RecordKey): void {
    // This runs on every commit, so the common case must be fast.
    if (this.#byBucket.size === 0) return;
    const bucket = bucketOfRecordKey(key);
    if (this.#byBucket.has(bucket)) this.notify(bucket, keyOfRecordKey(key));
  }

  /** Wakes the subscribers of a key that changed on any node; all subscribers of the bucket if `key` is undefined. */
  notify(bucket: BucketName, key: Key | undefined): void {
    const name = key && latin1Text(key);
    for (const { watch, prefix } of this.#byBucket.get(bucket) ?? []) {
      if (name === undefined || name.startsWith(prefix)) watch.notify();
    }
  }

  /** Registers a subscriber until it calls `end` on the result. */
  begin({ bucket, prefix }: { readonly bucket: BucketName; readonly prefix: Uint8Array }): Watch {
    const ofBucket = this.#byBucket.getOrInsertComputed(bucket, () => new Set());
    const watch = new Watch(() => {
      ofBucket.delete(waiting);
      if (ofBucket.size === 0) this.#byBucket.delete(bucket);
    });
    const waiting = { watch, prefix: latin1Text(prefix) };
    ofBucket.add(waiting);
    return watch;
  }

  isAwaited(bucket: BucketName): boolean {
    return this.#byBucket.has(bucket);
  }

  /** Wakes all subscribers because the node is stopping. */
  end(): void {
    for (const bucket of this.#byBucket.keys()) this.notify(bucket, undefined);
  }
}
