import type { Failure } from "../../../core/response.ts";
import type { BatchBudget } from "./batch-budget.ts";
import { respondTo } from "./commit-requests.ts";
import type { GcWatermark } from "./gc-watermark.ts";
import type { KeyCommit } from "./key-commit.ts";
import type { StoredSizes } from "./quotas/stored-sizes.ts";
import type { RecordCache } from "./record-cache.ts";
import {
  KEYS_AT_A_TIME,
  NEWER,
  type StoredMetadata,
  type StoredRecords,
} from "./stored-records.ts";

const READ_FAILED: Failure = { kind: "unknown", reason: "storage-error" };

type Budget = Pick<BatchBudget, "charge">;

interface BatchMergerModules {
  readonly cache: RecordCache;
  readonly stored: StoredRecords;
  readonly watermark: GcWatermark;
}

/**
 * Finds the stored record for each key in a batch of the `CommitQueue`, and has the key's writes merged into it
 * (`KeyCommit.merge`). It reads as little as it can, in three steps:
 *
 * 1. It uses the cached records.
 * 2. It reads the other records from the storage, but of a large one only the metadata.
 * 3. If a large record's values may survive the merge, it reads that record in full, and merges again.
 */
export class BatchMerger {
  readonly #modules: BatchMergerModules;
  readonly #sizes: StoredSizes;

  constructor(modules: BatchMergerModules, sizes: StoredSizes) {
    this.#modules = modules;
    this.#sizes = sizes;
  }

  /** @returns the merged commits. Unreadable and over-budget keys are omitted, and their writers get a failure. */
  async merge(commits: readonly KeyCommit[], budget: Budget): Promise<readonly KeyCommit[]> {
    const { cache, stored, watermark } = this.#modules;
    const merged: KeyCommit[] = [];
    const uncached: KeyCommit[] = [];
    const needingValues: KeyCommit[] = [];
    for (const commit of commits) {
      const cached = cache.lookUpMetadata(commit.key, commit.keyText);
      if (cached === undefined) uncached.push(commit);
      else if (budget.charge(commit, cached)) {
        commit.merge(cached, watermark.fence, this.#sizes);
        (commit.needsValues ? needingValues : merged).push(commit);
      }
    }
    for (let at = 0; at < uncached.length; at += KEYS_AT_A_TIME) {
      const chunk = uncached.slice(at, at + KEYS_AT_A_TIME);
      const metadata = await stored.getMetadata(chunk.map(({ key }) => key));
      for (const commit of this.#mergeWith(chunk, metadata, budget)) {
        (commit.needsValues ? needingValues : merged).push(commit);
      }
    }
    for (let at = 0; at < needingValues.length; at += KEYS_AT_A_TIME) {
      const chunk = needingValues.slice(at, at + KEYS_AT_A_TIME);
      const fullRecords = await stored.getMany(chunk.map(({ key }) => key));
      merged.push(...this.#mergeWith(chunk, fullRecords));
    }
    return merged;
  }

  /**
   * @param budget undefined if the commits have been charged already
   * @returns the commits that were merged; the writers of the others have been given a failure
   */
  #mergeWith(
    commits: readonly KeyCommit[],
    storedRecords: readonly StoredMetadata[],
    budget?: Budget,
  ): readonly KeyCommit[] {
    const merged: KeyCommit[] = [];
    let at = 0;
    for (const commit of commits) {
      const old = storedRecords[at++];
      if (old === undefined || old.kind === "failed") {
        failWriters(commit, READ_FAILED);
      } else if (old.kind === "newer") {
        // A newer release wrote the stored record, so this one cannot merge it and must not replace it.
        failWriters(commit, NEWER);
      } else if (budget === undefined || budget.charge(commit, old)) {
        commit.merge(old, this.#modules.watermark.fence, this.#sizes);
        merged.push(commit);
      }
    }
    return merged;
  }
}

function failWriters({ writers }: KeyCommit, failure: Failure): void {
  for (const writer of writers) respondTo(writer, failure);
}
