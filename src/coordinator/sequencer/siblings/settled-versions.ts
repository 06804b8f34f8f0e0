import { hasOverlap, nOf, queryQuorumSize, sizesOf } from "../../../core/buckets/quorum-sizes.ts";
import { filterContext, uncoveredBy } from "../../../core/causal/context.ts";
import { NOTHING_SEEN, type CausalContext } from "../../../core/causal/vector-clock.ts";
import { KvError } from "../../../core/errors.ts";
import { NO_TIMESTAMP, TIMESTAMPS_PER_MS, type HlcTimestamp } from "../../../core/hlc.ts";
import type { QueryQuorum } from "../../../core/quorum/query-quorum.ts";
import type { SiblingsRecord } from "../../../core/version/siblings/siblings-record.ts";
import type { Instant } from "../../../ports/clock.ts";
import { notSequenced, type SequencerPlan } from "../sequencer-plan.ts";
import type { WriteModules } from "../../quorum/assign-timestamp.ts";
import { read as quorumRead } from "../../quorum/quorum-read.ts";

/** A key counts as busy if its writes are less than a second apart. */
const BUSY_GAP = 1_000 * TIMESTAMPS_PER_MS;
/** The limit on remembered keys. All are then forgotten at once, which only costs some repairs. */
const KEYS_MAX = 1_024;

interface AcknowledgedWrite {
  /** The key's record before the write. */
  readonly before: SiblingsRecord | undefined;
  readonly record: SiblingsRecord;
  /** Whether the write had to call `settle`. */
  readonly wasRepaired: boolean;
}

/**
 * Decides whether a `siblings` write needs a read repair first. A version is settled once a quorum has stored it, so
 * that every later timestamp query finds its write id.
 *
 * A write supersedes the versions in its causal context. A blind write has none, and supersedes all that it finds.
 * Each sequencer has an instance of this class.
 *
 * Invariant: a write supersedes only settled versions (docs/design/017-write-ids.md). Otherwise a key can lose all of
 * its values:
 *
 * 1. The first attempt of a blind write X creates the version X1, which reaches only n1.
 * 2. A client reads X1, and supersedes it with C on n2 and n3. These two never learn X's write id.
 * 3. The second attempt of X queries n2 and n3, does not find its write id, and creates X2, which supersedes C.
 * 4. The third attempt finds X1 on n1. A write must take effect only once, so the attempt marks X1 as the result of X
 *    (`RetriedWrites`), and the replicas discard X2 as a duplicate.
 *
 * Now X1 and C are superseded, and X2 is discarded. Had step 2 first copied X1 to n2 or n3, step 3 would have found
 * the write id, and created nothing.
 */
export class SettledVersions {
  /** By key, the versions in this sequencer's last acknowledged record. Saves a repair when a replica merely lags. */
  readonly #acknowledged = new Map<string, CausalContext>();

  /**
   * Whether the write must call `settle` first, because a version in the context is not known to be settled. It is
   * known if the whole quorum of the timestamp query has it, or if `#acknowledged` does. With R + W ≤ N, a retry may be
   * applied twice anyway, so the result is false. The caller passes only {@link contextAbove} the GC watermark.
   */
  needsSettling(plan: SequencerPlan, context: CausalContext, query: QueryQuorum): boolean {
    if (!hasOverlap(plan) || query.isSeenByAll(context)) return false;
    const acknowledged = this.#acknowledged.get(plan.keyId) ?? NOTHING_SEEN;
    // `uncoveredBy(a, b)` is b without a.
    return !query.isSeenByAll(uncoveredBy(acknowledged, context));
  }

  /**
   * Called when W replicas have stored a version. It is remembered only if the key is busy or has just needed a repair,
   * because the next write is then likely to find a replica that lags.
   */
  noteStored(plan: SequencerPlan, { before, record, wasRepaired }: AcknowledgedWrite): void {
    const isBusy = before !== undefined && record.timestamp - before.timestamp <= BUSY_GAP;
    if (!isBusy && !wasRepaired) return;
    // With R + W > N, a timestamp query asks at least a majority. So it finds the record if W is a majority too.
    if (2 * plan.w <= nOf(plan)) return;
    if (this.#acknowledged.size >= KEYS_MAX) this.#acknowledged.clear();
    this.#acknowledged.set(plan.keyId, record.context);
  }
}

/**
 * The part of a context above the GC watermark, which may not be settled. All replicas have had the rest, and may have
 * pruned it since.
 */
export function contextAbove(watermark: HlcTimestamp, context: CausalContext): CausalContext {
  if (watermark === NO_TIMESTAMP) return context;
  return filterContext(context, (_, timestamp) => timestamp > watermark);
}

/**
 * Settles what a write supersedes, by read repair.
 *
 * @returns the write's context; for a blind write, all versions that the read found
 * @throws KvError `write-unavailable`, or `write-unknown` for a retry
 */
export async function settle(
  plan: SequencerPlan & { readonly until: Instant },
  watermark: HlcTimestamp,
  modules: WriteModules,
): Promise<CausalContext> {
  const n = nOf(plan);
  // Read as many replicas as the timestamp query does, so that a blind write finds every acknowledged version.
  const r = queryQuorumSize(sizesOf(plan));
  const found = await readAndRepair(
    { ...plan, r },
    "could not read the versions that it replaces",
    modules,
  );
  if (plan.write.context === undefined) return found;
  // The client's context may name a version that this read did not find: a read without blocking repair can return one
  // that only one replica has. So read all N, only for the repair, and fail if one is down. If none has the version,
  // it is lost, and needs no settling.
  if (r < n && uncoveredBy(found, contextAbove(watermark, plan.write.context)).size > 0) {
    const failure =
      "could not find all versions of the causal context; retry, or read the key again for a new context";
    await readAndRepair({ ...plan, r: n }, failure, modules);
  }
  return plan.write.context;
}

/**
 * Reads the key from `plan.r` replicas with blocking read repair.
 *
 * @param failure what the error says if the read fails
 * @returns the context of the record that was found
 */
async function readAndRepair(
  plan: SequencerPlan & { readonly until: Instant },
  failure: string,
  modules: WriteModules,
): Promise<CausalContext> {
  try {
    const { record } = await quorumRead(
      { ...plan, readRepair: "blocking" },
      // A read normally ignores differences below the GC watermarks. With both unset, it repairs every difference. At
      // worst, this writes a collected tombstone back.
      { ...modules, clusterWatermark: () => NO_TIMESTAMP, highestWatermark: () => NO_TIMESTAMP },
    );
    return record?.mode === "siblings" ? record.context : NOTHING_SEEN;
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    throw notSequenced(plan, `${failure} (${error.message})`);
  }
}
