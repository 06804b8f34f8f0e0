import { assert } from "../../core/assert.ts";
import { logQuorumSize } from "../../core/buckets/quorum-sizes.ts";
import { equalBytes, latin1Text } from "../../core/encoding/bytes.ts";
import type { NodeId } from "../../core/ids.ts";
import type { LogPosition, LogResponse } from "../../core/messages/changes.ts";
import type { KeyedRecord } from "../../core/mirror/site-messages.ts";
import { keyOfRecordKey, partitionOfRecordKey, type RecordKey } from "../../core/record-key.ts";
import type { Clock } from "../../ports/clock.ts";
import type { ChangesPlan } from "../changes/plan.ts";
import type { ReplicaRecords } from "./read-records.ts";

// A mirror sends a bucket's changes to another cluster, the peer, in pages. For each page, `log-records.ts` takes key
// names from the members' change logs, and then reads the records of those keys. It starts at the cursor, which is the
// peer's progress: one position in each member's log. This file removes needless records from such a page.

/** Beyond this many pages of key names, proving that a page of records was delivered costs more than sending it. */
const LOOKAHEAD_PAGES_MAX = 32;
const LOOKAHEAD_MS_MAX = 1_000;

export type Logs = ReadonlyMap<NodeId, LogResponse>;

interface LogPage {
  /** The logs from the cursor on. */
  readonly logs: Logs;
  /** The records of their keys, which were read after them, and what each replica stored. */
  readonly records: readonly KeyedRecord[];
  readonly stored: ReadonlyMap<RecordKey, ReplicaRecords>;
  readonly readLogs: (positions: ReadonlyMap<NodeId, LogPosition>) => Promise<Logs>;
}

/** A record that the peer may already have. */
interface Candidate {
  readonly keyed: KeyedRecord;
  /** The key as text. */
  readonly name: string;
  readonly partition: number;
  /** The replicas that store exactly this record, and have not logged its key in the entries read so far. */
  witnesses: readonly NodeId[];
  readonly witnessesNeeded: number;
}

/**
 * Finds the records of a page that the peer already has. A replica also logs the keys that it copies in a rebalance or
 * a resync, so without this check the mirror would send all of that replica's partitions again. For example, n4 joins,
 * copies key k and logs it. n1 and n2 store the same record, and have not logged k since the cursor. So k has not
 * changed, and is left out.
 *
 * Invariant: a record is left out only if a majority of its replicas are witnesses. A witness stores exactly this
 * record, and has no entry for the key between the cursor and the end of its log. So it already stored the record at
 * the cursor's position. The peer has therefore received it, or will if a snapshot (a scan of the whole bucket) is in
 * progress.
 *
 * - The end of the log is read after the record. Otherwise a write between the two reads would look delivered.
 * - A replica is no witness if it is still copying the partition, or its log may be incomplete for it (the partition is
 *   not in `counts`). It may have copied the key without logging it.
 * - One witness is too few. A member that returns with an old disk may have a write that was never sent, although its
 *   log entry is before the cursor's position.
 */
export async function deliveredRecords(
  { logs: firstLogs, records, stored, readLogs }: LogPage,
  { replicasOf }: Pick<ChangesPlan, "replicasOf">,
  clock: Clock,
): Promise<ReadonlySet<KeyedRecord>> {
  const until = clock.now() + LOOKAHEAD_MS_MAX;
  const delivered = new Set<KeyedRecord>();
  let candidates = records.map((keyed) => candidateOf(keyed, stored.get(keyed.key), replicasOf));
  // Read on in the logs. Each page can only remove witnesses, until enough of them have reached their end.
  let logs = firstLogs;
  for (let pages = 0; ; pages++) {
    const { positions, names } = usableLogs(logs, firstLogs);
    const undecided: Candidate[] = [];
    for (const candidate of candidates) {
      const { keyed, name, partition, witnessesNeeded } = candidate;
      candidate.witnesses = candidate.witnesses.filter(
        (node) => names.get(node)?.has(name) === false && logs.get(node)?.counts.has(partition),
      );
      const atEnd = candidate.witnesses.filter((node) => logs.get(node)?.ended);
      // The first page of the logs was read before the records, so its end proves nothing.
      if (pages > 0 && atEnd.length >= witnessesNeeded) delivered.add(keyed);
      else if (candidate.witnesses.length >= witnessesNeeded) undecided.push(candidate);
    }
    candidates = undecided;
    if (candidates.length === 0) return delivered;
    // One further page of the logs is always read. More are read only while over half of the records may be left out.
    const isWorthwhile = pages === 0 || candidates.length + delivered.size > records.length / 2;
    if (!isWorthwhile || pages === LOOKAHEAD_PAGES_MAX || clock.now() > until) return delivered;
    logs = await readLogs(positions);
  }
}

function candidateOf(
  keyed: KeyedRecord,
  stored: ReplicaRecords | undefined,
  replicasOf: ChangesPlan["replicasOf"],
): Candidate {
  const partition = partitionOfRecordKey(keyed.key);
  const replicas = replicasOf(partition);
  // The `extra` replicas, which are still copying the partition, come last. They are neither witnesses nor needed.
  const witnesses = replicas.list.slice(0, replicas.n).filter((node) => {
    const record = stored?.get(node);
    return record !== undefined && equalBytes(record.bytes, keyed.record.bytes);
  });
  const witnessesNeeded = logQuorumSize(replicas);
  assert(2 * witnessesNeeded > replicas.n, "only a majority proves that a record was delivered");
  const name = latin1Text(keyOfRecordKey(keyed.key));
  return { keyed, name, partition, witnesses, witnessesNeeded };
}

/**
 * The key names in each log, and the position after them. It omits a log that does not reach back to the requested
 * position, or whose data directory has changed since the first page.
 */
function usableLogs(
  logs: Logs,
  firstLogs: Logs,
): {
  positions: ReadonlyMap<NodeId, LogPosition>;
  names: ReadonlyMap<NodeId, ReadonlySet<string>>;
} {
  const positions = new Map<NodeId, LogPosition>();
  const names = new Map<NodeId, ReadonlySet<string>>();
  for (const [node, { directory, entries, through }] of logs) {
    if (through === undefined || directory !== firstLogs.get(node)?.directory) continue;
    positions.set(node, { directory, number: through });
    names.set(node, new Set(entries.map(({ key }) => latin1Text(key))));
  }
  return { positions, names };
}
