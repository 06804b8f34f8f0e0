import { reasonText, type ReplicaResponse, type Refusal } from "../../../core/response.ts";
import { assert } from "../../../core/assert.ts";
import { NOTHING_SEEN, type CausalContext } from "../../../core/causal/vector-clock.ts";
import { collectableUpTo, prunableUpTo } from "../../../core/buckets/timestamp-limits.ts";
import { timestampAfter, type HlcTimestamp } from "../../../core/hlc.ts";
import type { ActorId } from "../../../core/ids.ts";
import type { ReadResponse } from "../../../core/messages/response.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import { checkGrowth } from "../../../core/usage/quota.ts";
import type { ClientWrite } from "../../../core/version/client-write.ts";
import type { KvRecord } from "../../../core/version/record.ts";
import { unlistedHashOf } from "../../../core/version/write-identity.ts";
import { recentOf } from "../../../core/version/recent-writes.ts";
import type { SiblingsRecord } from "../../../core/version/siblings/siblings-record.ts";
import {
  actorFor,
  checkSiblings,
  highestTimestamp,
  contextAfterWrite,
  successor,
} from "../../../core/version/siblings/successor.ts";
import { BUGGIFY_PAUSE_MS } from "../../../ports/buggify.ts";
import { sleep, type Instant } from "../../../ports/clock.ts";
import type { HeldLock } from "../lock-key.ts";
import { checkStart, notSequenced, type SequencerPlan } from "../sequencer-plan.ts";
import type { Forwarded } from "../../forwarding/forward.ts";
import { confirmKnown } from "../../retries/known-write.ts";
import { raiseBarrier, mayBeRetry } from "../../retries/attempt-barrier.ts";
import { announcedAttempt } from "../../retries/announce-attempt.ts";
import { queryTimestamp } from "../../quorum/query-timestamp.ts";
import {
  awaitPersisted,
  assignTimestamp,
  versionOf,
  type WriteModules,
} from "../../quorum/assign-timestamp.ts";
import { checkConnected, replicate, SEQUENCER_WRITES } from "../../quorum/replicate.ts";
import { ActorTrust } from "./actor-trust.ts";
import { contextAbove, settle, SettledVersions } from "./settled-versions.ts";
import type { Backlog } from "../../../core/limits/batch-limits.ts";

export interface SiblingsSequencerModules extends WriteModules {
  /** Why the local disk would reject this record now; undefined if it would accept it. */
  readonly refusalOf: (record: SiblingsRecord, ahead: Backlog) => Refusal | undefined;
  /** The highest of the members' own GC watermarks. Some replica may have collected tombstones up to it. */
  readonly highestWatermark: () => HlcTimestamp;
  /** The GC watermark up to which version vectors may be pruned. */
  readonly pruningWatermark: () => HlcTimestamp;
  /** Whether every peer has reported its history of this node's data directory. */
  readonly hasAllPeerReports: () => boolean;
  /** Gives this node a new actor for all further versions. */
  readonly renewActor: () => Promise<void>;
}

interface RecordChange {
  readonly before: SiblingsRecord | undefined;
  readonly record: SiblingsRecord;
  readonly clock: HlcTimestamp;
}

/**
 * Runs a `siblings` write on the key's sequencer. It queries the timestamp, adds the new version to the local record in
 * place of those that the write supersedes, and replicates that record.
 *
 * Invariant: a replica that has a version of this node's actor has, or has discarded, every earlier version of the
 * actor. A causal context covers all of an actor's versions up to a timestamp, so a client that read B at 11 from a
 * replica without A at 10 would discard A unseen. So the full record is always sent, and each version is built on the
 * record on the local disk. If that record may be missing a version of this actor, the node first becomes a new actor.
 *
 * A client's retry, or a second forwarding, is another attempt of the same write, with the same write id. Attempts can
 * overlap, and each may create a version. The record then gets a mark that names the one that counts (`raiseBarrier`).
 *
 * A write uses three limits that derive from the GC watermarks:
 *
 * - `stable`: older versions need no read repair before they are superseded, and reads may omit them afterwards.
 * - `pruneUpTo`: the version vector drops the entries that were superseded up to it.
 * - `marksUpTo`: the record drops its marks up to it.
 *
 * The bucket's own limits (`plan.limits`) can lower each of them.
 */
export class SiblingsSequencer {
  readonly #modules: SiblingsSequencerModules;
  readonly #trust: ActorTrust;
  readonly #settled = new SettledVersions();

  constructor(modules: SiblingsSequencerModules) {
    this.#modules = modules;
    this.#trust = new ActorTrust(modules.renewActor);
  }

  /** Whether every version created by this node's actor is on its disk. */
  get isTrusted(): boolean {
    return this.#trust.isTrusted;
  }

  /**
   * Releases the key's lock when the local write has finished, which may be after the response, because the key's next
   * write must find this version in the local record.
   */
  async sequence(plan: SequencerPlan, { startBy, unlock }: HeldLock): Promise<SequencerResponse> {
    let localWrite: Promise<ReplicaResponse<"applied">> | undefined;
    try {
      const { version, acked, context, isReplay } = await this.#write(plan, startBy, (response) => {
        localWrite = response;
      });
      const effects = isReplay && { isReplay };
      return { kind: "written", timestamp: version.timestamp, acked, context, effects };
    } finally {
      if (localWrite === undefined) unlock();
      else {
        void localWrite.then((response) => {
          // Other replicas may now have a version that the local disk lacks, so the next write needs a new actor.
          if (response.kind !== "ok") this.#trust.noteLostVersion();
          unlock();
        });
      }
    }
  }

  /**
   * The steps of a write:
   *
   * 1. Query the replicas for the key's newest timestamp, and for this write's id.
   * 2. Settle the versions that the write will supersede: read-repair them, unless a quorum is known to have them. A
   *    version on n1 alone could be superseded on n2 and n3, where its retry would miss the write id and write again.
   * 3. If a replica knows the write id, confirm the earlier attempt and stop.
   * 4. Build the next record from the local one, under a new actor if necessary.
   * 5. Replicate it to W replicas.
   * 6. If the write may have other attempts, mark its version, so that superseding it discards their versions too.
   *
   * @param startBy limits all that precedes the confirmation in step 3, or step 5
   * @param watchLocalWrite is given the local replica's response as a promise, once the record is sent to it
   */
  async #write(
    plan: SequencerPlan,
    startBy: Instant,
    watchLocalWrite: (response: Promise<ReplicaResponse<"applied">>) => void,
  ): Promise<Forwarded> {
    const modules = this.#modules;
    const { blindWrites, siblingsMax } = plan.properties;
    // The queried replicas note this attempt, so that the write's other attempts learn of it. It is undefined if
    // retries have no guarantee, as with R + W ≤ N.
    const attempt = announcedAttempt(plan, modules.timestamps.reading(), modules);
    let query = await queryTimestamp(plan, attempt, modules, startBy);
    // A blind write has no causal context and supersedes all that the query found, if the bucket allows that.
    const isBlind = plan.write.context === undefined && blindWrites === "overwrite";
    let context = plan.write.context ?? (isBlind ? query.seen : NOTHING_SEEN);
    // `witnesses` are replicas that already know this write's id. With any, this attempt supersedes nothing.
    const stable = collectableUpTo(plan.limits, modules.highestWatermark());
    const isUnsettled =
      query.witnesses.length === 0 &&
      this.#settled.needsSettling(plan, contextAbove(stable, context), query);
    if (isUnsettled) {
      context = await settle({ ...plan, until: startBy }, stable, modules);
      // A blind write now has the context of the repair's read. That may include B, which a client wrote after another
      // attempt of this write was acknowledged. So look the write id up again, rather than supersede B.
      if (isBlind) query = await queryTimestamp(plan, attempt, modules, startBy);
    }
    const { witnesses } = query;
    if (witnesses.length > 0) {
      checkStart(plan, startBy);
      const { record, ...known } = await confirmKnown(plan, { witnesses, attempt }, modules);
      const { timestamp } = known.version;
      // A blind write was free to supersede every version before its own.
      const watermark = isBlind ? timestamp : stable;
      return { ...known, context: contextAfterRetry(plan.write, { record, timestamp, watermark }) };
    }
    checkConnected(plan, modules);
    if (modules.buggify("pause-before-write")) await sleep(modules.clock, BUGGIFY_PAUSE_MS);
    if (!this.#trustsActor()) await this.#renewActor(plan, startBy);
    const { writeId } = plan.write.identity;
    const assigned = await assignTimestamp(plan, modules.timestamps, startBy);
    // `successor` permanently drops the siblings that have expired by `clock`. So take it now, when `assignTimestamp`
    // has just checked for skew: the clock may jump while the record is read.
    const clock = modules.timestamps.reading();
    // Take the watermark before reading the record. One taken later could cover a version that arrived after the read.
    const pruneUpTo = prunableUpTo(plan.limits, modules.pruningWatermark());
    const before = await readLocalRecord(plan, startBy, modules);
    // A delete adds no sibling. The limit ignores those that may have expired by any correct clock (`latest`).
    if (plan.write.content !== undefined) {
      checkSiblings(before, { context, siblingsMax, writeId, clock: assigned.latest });
    }
    const timestamp = timestampAfter({
      own: assigned.timestamp,
      newest: highestTimestamp(query.newest, before, context),
    });
    checkAbovePruned(plan, timestamp, pruneUpTo);
    const actor = this.#actorOf(plan, before, { context, clock, watermark: stable });
    const version = versionOf(plan, { timestamp, latest: assigned.latest, actor });
    const recent = recentOf(timestamp, plan.write.identity);
    const marksUpTo = prunableUpTo(plan.limits, modules.highestWatermark());
    const write = { version, context, recent, clock, watermark: marksUpTo, pruneUpTo };
    const record = successor(plan.key, before, write);
    this.#checkSpace(plan, { before, record, clock });
    const replicated = { record, timestamp, purpose: "client", watchLocalWrite } as const;
    checkStart(plan, startBy);
    const acked = await replicate(plan, replicated, modules);
    this.#settled.noteStored(plan, { before, record, wasRepaired: isUnsettled });
    // Step 6. `hasRival`: another attempt has queried a replica, and may still be running.
    if (attempt !== undefined && (mayBeRetry(plan.write) || query.hasRival)) {
      const stored = { record, timestamp, actor };
      await raiseBarrier(plan, { tag: attempt.tag, stored }, modules);
    }
    return {
      version,
      acked,
      context: contextAfterWrite(version, { context, before, record, watermark: stable }),
    };
  }

  #actorOf(
    plan: SequencerPlan,
    before: SiblingsRecord | undefined,
    {
      context,
      clock,
      watermark,
    }: Readonly<{ context: CausalContext; clock: HlcTimestamp; watermark: HlcTimestamp }>,
  ): ActorId {
    const { actor } = this.#modules.timestamps;
    // The next write drops a tombstone anyway, so no context needs to cover it.
    if (plan.write.content === undefined) return actor;
    const hasSentContext = plan.write.context !== undefined;
    return actorFor(actor, before, { context, clock, watermark, hasSentContext });
  }

  /** Whether the local disk certainly has every version that the current actor has created. */
  #trustsActor(): boolean {
    // A peer that has not reported yet may know of versions from before this node's restart that the local disk has
    // lost. `distrustUnlessNew` therefore forces a new actor, unless this process has created the current one.
    if (!this.#modules.hasAllPeerReports()) this.#trust.distrustUnlessNew();
    return this.#trust.isTrusted;
  }

  #renewActor(plan: SequencerPlan, until: Instant): Promise<void> {
    const wait = { phase: "renewal", what: "its new actor id", until };
    return awaitPersisted(plan, this.#trust.ensureTrusted(), wait);
  }

  /** @throws KvError if the bucket's quota or the local disk has no space for the record */
  #checkSpace(plan: SequencerPlan, { before, record, clock }: RecordChange): void {
    if (plan.write.mustNotGrow === true) checkGrowth(plan.key, { before, next: record, clock });
    // Fail early if the local disk would reject the record. Otherwise only other replicas would store it, and this node
    // would have to become a new actor, which adds an entry to the causal context of every key it writes.
    const { engine, refusalOf } = this.#modules;
    const reason = refusalOf(record, engine.backlog(SEQUENCER_WRITES[plan.write.durability]));
    if (reason !== undefined) {
      throw notSequenced(plan, reasonText(reason));
    }
  }
}

/** The context for an attempt that found its write in `record`, with this timestamp. */
function contextAfterRetry(
  { context = NOTHING_SEEN, content, identity: { writeId } }: ClientWrite,
  found: Readonly<{ record: KvRecord; timestamp: HlcTimestamp; watermark: HlcTimestamp }>,
): CausalContext {
  const { record, timestamp, watermark } = found;
  assert(record.mode === "siblings", "a key has one mode");
  const version = record.versions.find(
    (it) => it.timestamp === timestamp && it.writeId === writeId,
  );
  // Another client may have reused the write id for a value that this one has not seen.
  if (version === undefined || unlistedHashOf(version) !== unlistedHashOf({ writeId, content }))
    return context;
  return contextAfterWrite(version, { context, before: record, record, watermark });
}

/** Reads the local record of the key. If that fails, this node cannot sequence the write. */
async function readLocalRecord(
  plan: SequencerPlan,
  until: Instant,
  { replicas }: WriteModules,
): Promise<SiblingsRecord | undefined> {
  const { opContext, key } = plan;
  // A cache hit responds synchronously, and then needs no race against the deadline.
  let cached: ReplicaResponse<ReadResponse> | undefined;
  const read = new Promise<ReplicaResponse<ReadResponse>>((resolve) => {
    replicas.of(replicas.self).read(key, until, (response) => resolve((cached = response)));
  });
  const response = cached ?? (await opContext.race(read, "own record", until));
  if (response === "deadline") throw notSequenced(plan, reasonText("deadline"));
  if (response.kind !== "ok") throw notSequenced(plan, reasonText(response.reason));
  const { record } = response.value;
  if (record === undefined) return undefined;
  assert(record.mode === "siblings", "a key has one mode");
  return record;
}

/**
 * Version vectors drop their entries up to `pruneUpTo`, so no new version may be that old. The replicas would reject it
 * too, because their write fence is never below a GC watermark. Hence the message.
 */
function checkAbovePruned(
  plan: SequencerPlan,
  timestamp: HlcTimestamp,
  pruneUpTo: HlcTimestamp,
): void {
  if (timestamp <= pruneUpTo)
    throw notSequenced(plan, "was delayed until the write fence had passed the write");
}
