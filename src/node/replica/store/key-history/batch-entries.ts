import { EntryAddresses, entryOf, withValueDropped } from "../../../../core/key-history/entry.ts";
import type { ClusterConfig } from "../../../../core/layout/cluster-config.ts";
import { bucketOfRecordKey, type RecordKey } from "../../../../core/record-key.ts";
import type { Telemetry } from "../../../../ports/telemetry.ts";
import type { BatchBudget } from "../batch-budget.ts";
import type { QueuedWrite } from "../commit-requests.ts";
import { storedBytesOf, type KeyCommit, type Mergeable } from "../key-commit.ts";
import type { SpaceWatch } from "../space-watch.ts";

/** Nobody waits for an entry. If the record at its address is unreadable, anti-entropy brings it later. */
const ENTRY_WRITE = {
  durability: "async",
  isRestore: false,
  queuedAt: 0,
  deadline: Infinity,
  at: 0,
  onResponse: () => {},
} as const;

/** The share of the space for large records that one batch's entries may take. The rest is left for deletes. */
const SPACE_SHARE = 1 / 2;

interface BatchEntriesModules {
  readonly clusterConfig?: () => Partial<Pick<ClusterConfig, "buckets">>;
  readonly space: Pick<SpaceWatch, "admits" | "largeBytesMax">;
  readonly telemetry: Telemetry;
}

/**
 * The history entries of one batch of the `CommitQueue`.
 *
 * Invariant: a replica that has stored a version keeps it, as its current record or as an entry, until the history no
 * longer covers it. So the entry is in the batch that replaces the version. A version that was acknowledged or read is
 * then on W replicas in one form or the other, and whatever protects a record protects it too.
 *
 * The one exception is a nearly full disk, whose reserve is for deletes and purges. The entry then has no value, and
 * says so. An entry with the value, from another replica, wins over it.
 */
export class BatchEntries implements Pick<BatchBudget, "charge"> {
  /** The writes that must wait for the next batch. */
  readonly deferred: QueuedWrite[] = [];
  readonly #budget: BatchBudget;
  readonly #modules: BatchEntriesModules;
  #replacedBytesLeft: number;

  constructor(budget: BatchBudget, batchBytesMax: number, modules: BatchEntriesModules) {
    this.#budget = budget;
    this.#replacedBytesLeft = batchBytesMax;
    this.#modules = modules;
  }

  /** Also limits the values that the batch may replace: a thousand small deletes could otherwise copy a GiB. */
  charge(commit: KeyCommit, stored: Mergeable): boolean {
    if (this.#hasHistory(commit.key)) {
      if (this.#replacedBytesLeft < 0) {
        this.deferred.push(...commit.writers);
        return false;
      }
      this.#replacedBytesLeft -= storedBytesOf(stored) ?? 0;
    }
    return this.#budget.charge(commit, stored);
  }

  /** The writes that record the versions which these commits have replaced. */
  writesFor(commits: readonly KeyCommit[]): QueuedWrite[] {
    const { space, telemetry } = this.#modules;
    const writes: QueuedWrite[] = [];
    let room: number | undefined;
    for (const { key, replaced } of commits) {
      if (replaced === undefined) continue;
      room ??= space.admits("repair")
        ? SPACE_SHARE * (space.largeBytesMax - this.#budget.spentBytes)
        : 0;
      const addresses = new EntryAddresses(key);
      for (const { version, replacedAt } of replaced) {
        const isDropped = (version.content?.value.length ?? 0) > Math.max(0, room);
        if (isDropped) telemetry.metrics.refused.with("historyValueBytes").add();
        const entry = entryOf(addresses, {
          version: isDropped ? withValueDropped(version) : version,
          replacedAt,
        });
        room -= entry.record.bytes.length;
        writes.push({ ...ENTRY_WRITE, ...entry });
      }
    }
    return writes;
  }

  #hasHistory(key: RecordKey): boolean {
    const bucket = this.#modules.clusterConfig?.().buckets?.get(bucketOfRecordKey(key));
    return bucket?.historySeconds !== undefined;
  }
}
