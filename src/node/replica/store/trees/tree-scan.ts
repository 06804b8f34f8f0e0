import { compareBytes, latin1Text } from "../../../../core/encoding/bytes.ts";
import type { BucketName } from "../../../../core/ids.ts";
import { MerkleTree, slotOf } from "../../../../core/merkle/merkle-tree.ts";
import { NO_HASH, recordHash } from "../../../../core/merkle/record-hash.ts";
import { bucketOfRecordKey, type RecordKey } from "../../../../core/record-key.ts";
import {
  decodeMetadataRecord,
  type MetadataRecord,
} from "../../../../core/version/metadata-record.ts";
import type { MetadataStorage, ScanRange } from "../../../../ports/storage.ts";
import type { KeyUpdate, Observer, Trees, TreeStore } from "./tree-store.ts";

/** Hashing a page blocks the event loop for a few milliseconds. */
export const TREE_PAGE = { entriesMax: 1_000, bytesMax: 1024 * 1024 };

interface HashedKey {
  readonly key: RecordKey;
  readonly hash: number;
}

export interface HashedRecord extends HashedKey {
  readonly metadata: MetadataRecord;
}

/**
 * The arguments of {@link scanTrees}. If the caller builds a bucket's slot index from the scanned keys, it names
 * that bucket in `indexes`, so that concurrent commits maintain the index too.
 */
interface TreeScan extends Pick<Observer, "indexes" | "partition"> {
  /** The record keys of the partition, or of one bucket in it. */
  readonly range: ScanRange;
  readonly leafCountOf: (bucket: BucketName) => number;
  /** Awaited after each page, so that the caller can pace the scan or index the keys. */
  readonly onPage: (keys: readonly RecordKey[]) => Promise<void>;
  readonly isEnded: () => boolean;
  /** Receives trees that are exact until the next commit. Not called if the scan was ended or invalidated. */
  readonly onDone: (trees: Trees) => void;
}

/**
 * Computes a partition's Merkle trees from its stored records, to rebuild or to check them. Commits continue during the
 * scan, so each concurrent update is handled by where its key lies:
 *
 * - Behind the cursor, it is applied to the new trees.
 * - In the page that is being read, it overrides what the page says about its key, which may be the old or new record.
 * - Further ahead, it is ignored, because a later page will have it.
 *
 * @throws StorageError
 */
export function scanTrees(
  scan: TreeScan,
  { storage, trees }: { storage: Pick<MetadataStorage, "scanMetadata">; trees: TreeStore },
): Promise<void> {
  const { indexes, partition, range } = scan;
  const built = new Map<BucketName, MerkleTree>();
  const treeOf = (bucket: BucketName): MerkleTree =>
    built.getOrInsertComputed(bucket, () => new MerkleTree(scan.leafCountOf(bucket)));
  let cursor = range.after;
  let hasReadAll = false;
  // The updates ahead of the cursor while a page is being read; undefined between pages.
  let concurrent: KeyUpdate[] | undefined;
  // False once a record has changed in an unknown way, as when a corrupt one is replaced.
  let isValid = true;
  const onUpdate = (update: KeyUpdate): void => {
    const { key, bucket, slot, delta, addedKeys } = update;
    if (isWithin(key, range.after, cursor)) treeOf(bucket).update(slot, delta, addedKeys);
    else concurrent?.push(update);
  };
  const onInvalidated = (): void => {
    isValid = false;
  };
  return trees.observe({ partition, indexes, onUpdate, onInvalidated }, async () => {
    while (isValid && !scan.isEnded()) {
      // Checked here, so that `isValid` is tested after the last `onPage`.
      if (hasReadAll) return scan.onDone(built);
      // The batch that is being committed has already announced its updates, but the read may or may not see them.
      concurrent = trees.inFlight(partition);
      const page = await storage.scanMetadata({ after: cursor, before: range.before }, TREE_PAGE);
      const continuesAfter = page.ended ? undefined : page.entries.at(-1)?.key;
      const through = continuesAfter ?? range.before;
      const updates = concurrent.filter(({ key }) => isWithin(key, cursor, through));
      const records = overridden(hashRecords(page.entries), updates);
      // Each record adds its hash and one key at its slot, the key's position in the tree.
      for (const { key, hash } of records)
        treeOf(bucketOfRecordKey(key)).update(slotOf(key), hash, 1);
      concurrent = undefined;
      cursor = through;
      hasReadAll = continuesAfter === undefined;
      await scan.onPage(records.map(({ key }) => key));
    }
  });
}

/** The entries that count in a tree. Unreadable records and empty Paxos registers do not. */
export function hashRecords(
  entries: readonly { readonly key: Uint8Array; readonly value: Uint8Array | undefined }[],
): readonly HashedRecord[] {
  const records: HashedRecord[] = [];
  for (const entry of entries) {
    // The record's checksum covers the key, so a valid record has a valid key.
    const key = entry.key as RecordKey;
    const metadata = entry.value && decodeMetadataRecord(key, entry.value);
    if (metadata?.kind !== "metadata") continue;
    const hash = recordHash(key, metadata);
    if (hash !== NO_HASH) records.push({ key, hash, metadata });
  }
  return records;
}

/** The page with each key's latest update in place of what was read. An update to `NO_HASH` removes the key. */
function overridden(
  read: readonly HashedKey[],
  updates: readonly HashedKey[],
): readonly HashedKey[] {
  if (updates.length === 0) return read;
  const latest = new Map([...read, ...updates].map((it) => [latin1Text(it.key), it]));
  return [...latest.values()].filter(({ hash }) => hash !== NO_HASH);
}

function isWithin(key: RecordKey, after: Uint8Array, through: Uint8Array): boolean {
  return compareBytes(key, after) > 0 && compareBytes(key, through) <= 0;
}
