import {
  EntryAddresses,
  entryOf,
  withValueDropped,
} from "../../../../core/key-history/entry.ts";
import type { Telemetry } from "../../../../ports/telemetry.ts";
import type { BatchBudget } from "../batch-budget.ts";
import type { QueuedWrite } from "../commit-requests.ts";
import type { KeyCommit } from "../key-commit.ts";

/** Nobody waits for an entry. If the record at its address is unreadable, anti-entropy brings it later. */
const ENTRY_WRITE = {
  durability: "async",
  isRestore: false,
  queuedAt: 0,
  deadline: Infinity,
  at: 0,
  onResponse: () => {},
} as const;

/**
 * The writes that record the versions which these commits have replaced.
 *
 * Invariant: a replica that has stored a version keeps it, as its current record or as an entry, until the history no
 * longer covers it. So the entry is in the batch that replaces the version. A version that was acknowledged or read is
 * then on W replicas in one form or the other, and whatever protects a record protects it too.
 *
 * The one exception is a large value on a nearly full disk, which must still accept deletes. Its entry has no value,
 * and says so. An entry with the value, from another replica, wins over it.
 */
export function entryWritesOf(
  commits: readonly KeyCommit[],
  budget: Pick<BatchBudget, "hasRoomFor">,
  { metrics }: Telemetry,
): QueuedWrite[] {
  const writes: QueuedWrite[] = [];
  let bytes = 0;
  for (const { key, replaced } of commits) {
    if (replaced === undefined) continue;
    const addresses = new EntryAddresses(key);
    for (const each of replaced) {
      let entry = entryOf(addresses, each);
      if (!budget.hasRoomFor(entry.record.bytes.length, bytes)) {
        metrics.refused.with("historyValueBytes").add();
        entry = entryOf(addresses, { ...each, version: withValueDropped(each.version) });
      }
      bytes += entry.record.bytes.length;
      writes.push({ ...ENTRY_WRITE, ...entry });
    }
  }
  return writes;
}
