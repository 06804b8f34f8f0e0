import type { QueryingAttempt } from "../../core/attempts/attempt.ts";
import { mayBeUnmarkedRetry } from "../../core/attempts/derived-id.ts";
import { barrierNeeded, sizesOf } from "../../core/buckets/quorum-sizes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import type { ActorId } from "../../core/ids.ts";
import { WitnessQuorum } from "../../core/quorum/witness-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { withRecent } from "../../core/version/lww/lww-record.ts";
import { placeholderEntry, mergeRecent } from "../../core/version/recent-writes.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { withMark } from "../../core/version/siblings/retried-writes.ts";
import { withChanges } from "../../core/version/siblings/siblings.ts";
import type { WriteIdHash } from "../../core/version/write-identity.ts";
import { replicate, writeFailure } from "../quorum/replicate.ts";
import type { WritePlan } from "../quorum/write-plan.ts";
import type { RoundModules } from "../engine/engine.ts";
import { Round } from "../engine/round.ts";
import { ANNOUNCED_QUERY } from "../quorum/query-timestamp.ts";
import { sleep } from "../../ports/clock.ts";

/**
 * The pauses between the tries of `queryWitnesses`. A resyncing replica acknowledges writes but answers no queries, so
 * it may be necessary to wait until a slower replica has stored the write too.
 */
const PAUSES_MS = [5, 20, 80, 320];

/** A write that W replicas have just stored. */
interface StoredWrite {
  /** Contains the write's version, or supersedes it. */
  readonly record: KvRecord;
  readonly timestamp: HlcTimestamp;
  /** The writer's entry in the `siblings` version vector. Known only if this attempt created the version. */
  readonly actor?: ActorId;
}

/** Whether another attempt may be on its way. The write then needs {@link raiseBarrier} even if its query met none. */
export function mayBeRetry({ identity, isRetry }: WritePlan["write"]): boolean {
  return isRetry || mayBeUnmarkedRetry(identity);
}

/**
 * The attempt barrier is the last step of a retried `lww` or `siblings` write, between its write phase and its
 * acknowledgement.
 *
 * Invariant: once the retry is acknowledged, every other attempt of the write loses against all later writes. An
 * attempt that queries from now on finds the write id and stops. But one that has passed its query may still write, or
 * may have reached a single replica that is now down. For example, in an `lww` bucket with N=3, R=W=2:
 *
 * 1. The retry queries n2 and n3, finds no other attempt, and takes timestamp 100.
 * 2. The first attempt, on n1 with a fast clock, queries n1 and n2 with timestamp 150. It does not find the write id
 *    either, and stalls.
 * 3. The retry stores A on n2 and n3. If it were acknowledged now, the client's next write, B, could get 101.
 * 4. The first attempt resumes, and A at 150 replaces the acknowledged B.
 *
 * So the retry first queries the witnesses: enough replicas that have stored the write to overlap any query quorum. An
 * attempt that missed the write id queried one of them before that one stored the write, and the replica noted it (n2,
 * in step 2). If there is such an attempt, W replicas store a guard against it:
 *
 * - `lww`: an entry with timestamp 150 in the key's recent writes. Queries report it, so B gets at least 151.
 * - `siblings`: a mark on the retry's version. Once a write supersedes that version, every merge discards the versions
 *   of the other attempts too (`RetriedWrites`).
 *
 * Replicas keep their notes in memory. After a witness has restarted, a `siblings` retry always sets the mark. For
 * `lww`, this is an exception to the invariant: an attempt whose note was lost can still win, if its clock was so
 * far ahead that the other clocks have not passed its timestamp by the end of the restart.
 *
 * @param tag distinguishes this attempt from the others with the same write id
 * @throws KvError `write-unknown`
 */
export async function raiseBarrier(
  plan: WritePlan,
  { tag, stored }: Pick<QueryingAttempt, "tag"> & { readonly stored: StoredWrite },
  modules: RoundModules,
): Promise<void> {
  const { key, write } = plan;
  const { timestamp } = stored;
  const witnesses = await queryWitnesses(plan, { tag, timestamp }, modules);
  const record = withGuard(key, write.identity.idHash, stored, witnesses);
  if (record === undefined) return;
  // The write is stored, so no failure may report that it was not applied. Any `attempt` above 1 ensures that.
  const asRetry = { ...plan, attempt: 2 };
  await replicate(asRetry, { record, timestamp, purpose: "repair" }, modules);
}

/** Asks all replicas about other attempts, and repeats that until enough of them have stored the write. */
async function queryWitnesses(
  plan: WritePlan,
  { tag, timestamp }: QueryingAttempt,
  modules: RoundModules,
): Promise<WitnessQuorum> {
  const { key, opContext, write, preferenceList: replicas } = plan;
  const size = { replicas, needed: barrierNeeded(sizesOf(plan)) };
  // The tag tells this attempt from the others. Replicas note a query's timestamp, so this one sends none.
  const query = { key, idHash: write.identity.idHash, attempt: { tag, timestamp: NO_TIMESTAMP } };
  for (let tries = 0; ; tries++) {
    const quorum = new WitnessQuorum(size);
    const options = { item: query, sharedKey: key, replicas, quorum, opContext };
    const round = new Round({ phase: ANNOUNCED_QUERY, ...options });
    if ((await modules.engine.run(round)) === "met") return quorum;
    const pauseMs = PAUSES_MS[tries];
    if (pauseMs === undefined || modules.clock.now() + pauseMs >= opContext.deadline.endsAt) {
      const { acked } = quorum;
      const { needed } = size;
      const failure = round.describeFailure({ acked, needed }, "confirmed the retry");
      const detail = `the write was stored, but ${failure}`;
      throw writeFailure(plan, { outcome: "unknown", needed, acked, timestamp, detail });
    }
    await sleep(modules.clock, pauseMs);
  }
}

/**
 * `highest` is the highest timestamp that any attempt has announced to the witnesses or stored on them. `mayHaveRival`
 * means that a witness has noted another attempt, or may have forgotten one.
 *
 * @returns the record with a guard against the other attempts; undefined if it needs none
 */
function withGuard(
  key: RecordKey,
  idHash: WriteIdHash,
  { record, timestamp, actor }: StoredWrite,
  { highest, mayHaveRival }: WitnessQuorum,
): KvRecord | undefined {
  if (record.mode === "lww" && highest > timestamp)
    return withRecent(key, record, mergeRecent(placeholderEntry(highest), record.recent));
  if (record.mode !== "siblings" || !mayHaveRival) return undefined;
  const retried = withMark(record.retried, record.siblings, { timestamp, actor, idHash });
  return withChanges(key, record, { retried });
}
