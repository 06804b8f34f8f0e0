import { assert } from "../../core/assert.ts";
import type { ReplicaResponse } from "../../core/response.ts";
import { reusedIdError } from "../../core/attempts/derived-id.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Witness } from "../../core/quorum/query-quorum.ts";
import { Tally } from "../../core/quorum/tally.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { replicate, writeFailure, type Written } from "../quorum/replicate.ts";
import type { WritePlan } from "../quorum/write-plan.ts";
import type { RoundModules } from "../engine/engine.ts";
import { Round } from "../engine/round.ts";
import { fetchPhase, type Found } from "../quorum/read-phases.ts";
import type { QueryingAttempt } from "../../core/attempts/attempt.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { withRecent } from "../../core/version/lww/lww-record.ts";
import { findRecent, recentOf, withEntry } from "../../core/version/recent-writes.ts";
import { withChanges } from "../../core/version/siblings/siblings.ts";
import { unlistedHashOf, type WriteIdentity } from "../../core/version/write-identity.ts";
import { raiseBarrier } from "./attempt-barrier.ts";

interface KnownWrite {
  /** The replicas that reported the write id: another attempt has reached them. */
  readonly witnesses: readonly Witness[];
  /**
   * What this attempt announced in its query. Replicas note it, so that an attempt still in flight can be stopped. It
   * is undefined if, for example, R + W ≤ N: a query may then miss the other attempts, and proves nothing.
   */
  readonly attempt: QueryingAttempt | undefined;
}

/**
 * Completes an `lww` or `siblings` attempt whose timestamp query found its write id.
 *
 * Invariant: this attempt creates no version, and is acknowledged only when W replicas have the earlier one or a later
 * write that superseded it. So it fetches the whole record from a witness, and replicates that.
 *
 * - A new version would undo later writes. Suppose that PUT A succeeds but its response is lost, and another client
 *   reads A and writes B. A retry with a new timestamp would replace B with A.
 * - One witness does not make the write durable. With N=3, R=W=2, the first attempt may have reached only n1. If the
 *   retry were acknowledged on n1's word, a read from n2 and n3 would miss an acknowledged write.
 *
 * @throws KvError `write-id-reused` if the id was used for different content; `write-unknown`
 */
export async function confirmKnown(
  plan: WritePlan,
  { witnesses, attempt: announced }: KnownWrite,
  modules: RoundModules,
): Promise<Written & { readonly record: KvRecord }> {
  assert(witnesses.length > 0, "a replica has reported the write id");
  const { writeId, contentHash } = plan.write.identity;
  // If the id has left the record's recent writes but is still on a sibling, the replica hashes that sibling instead.
  // That hash omits the TTL, because a version stores only its expiry.
  const hasSameContent = ({ write }: Witness): boolean =>
    write.contentHash === contentHash ||
    write.contentHash === unlistedHashOf({ writeId, content: plan.write.content });
  const same = witnesses.filter(hasSameContent);
  // Concurrent attempts may have been stored under different timestamps. Confirm the newest.
  const newest = same.toSorted((a, b) => b.write.timestamp - a.write.timestamp)[0];
  if (newest === undefined) throw reusedIdError(plan.write.identity);
  const { timestamp } = newest.write;
  const holders = same.filter(({ write }) => write.timestamp === timestamp).map(({ node }) => node);
  modules.telemetry.metrics.knownWrites.with().add();
  const found = await fetchRecord(plan, { timestamp, holders }, modules);
  const record =
    announced === undefined
      ? found
      : withWriteListed(plan.key, found, plan.write.identity, timestamp);
  // A replica has the write, so no failure may report "not applied". An attempt number above 1 ensures that.
  const asRetry = { ...plan, attempt: 2 };
  const acked = await replicate(asRetry, { record, timestamp, purpose: "repair" }, modules);
  // A stalled third attempt with timestamp 150 would replace the client's next write at 101. `raiseBarrier` makes it
  // lose: for `lww`, it records 150 on the replicas, so that the next write gets at least 151.
  if (announced !== undefined) {
    const stored = { record, timestamp };
    await raiseBarrier(plan, { tag: announced.tag, stored }, modules);
  }
  return { version: { timestamp, writeId }, acked, record, isReplay: true };
}

/**
 * A record lists only its key's most recent writes. This puts an evicted write back on that list, so that every replica
 * that gets the record remembers the write id.
 */
function withWriteListed(
  key: RecordKey,
  record: KvRecord,
  identity: WriteIdentity,
  timestamp: HlcTimestamp,
): KvRecord {
  if (record.mode === "strong" || findRecent(record.recent, identity.idHash) !== undefined)
    return record;
  const recent = withEntry(record.recent, recentOf(timestamp, identity));
  return record.mode === "lww"
    ? withRecent(key, record, recent)
    : withChanges(key, record, { recent });
}

/** Asks one of the `holders` at first, and the others if needed. */
async function fetchRecord(
  plan: WritePlan,
  { timestamp, holders }: { readonly timestamp: HlcTimestamp; readonly holders: readonly NodeId[] },
  modules: RoundModules,
): Promise<KvRecord> {
  const { key, opContext } = plan;
  const tally = new Tally({ replicas: holders, needed: 1 });
  let record: KvRecord | undefined;
  const quorum = {
    add(node: NodeId, response: ReplicaResponse<Found>): void {
      const stored =
        response.kind === "ok" && "record" in response.value ? response.value.record : undefined;
      record ??= stored;
      // A replica without a record has lost it since the timestamp query, so count it as failed.
      tally.add(node, response.kind === "ok" && stored === undefined ? "refused" : response.kind);
    },
    verdict: () => tally.verdict(),
  };
  const options = { item: key, sharedKey: key, replicas: holders, first: 1, quorum, opContext };
  await modules.engine.run(new Round({ phase: fetchPhase(), ...options }));
  if (record !== undefined) return record;
  throw writeFailure(plan, {
    outcome: "unknown",
    needed: 1,
    acked: 0,
    timestamp,
    detail: "a replica has already applied this write, but its record could not be fetched",
  });
}
