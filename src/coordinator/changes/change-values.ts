import { holdersNeeded } from "../../core/changes/coverage.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import { ByteBudget } from "../../core/limits/byte-budget.ts";
import { partitionOfRecordKey, recordKey } from "../../core/record-key.ts";
import { viewOf } from "../../core/version/view.ts";
import type { Instant } from "../../ports/clock.ts";
import type { Change, ChangesRequest } from "../../ports/operations.ts";
import { readValues, type ReadValuesModules } from "../batching/read-values.ts";
import { propertiesOf } from "../target.ts";
import type { ChangesModules, ChangesPlan } from "./plan.ts";

/** Limit on the value bytes in one page. A page always has at least one value. */
const VALUES_BYTES_MAX = 2 * 1024 * 1024;
/** A page's weight is the number of values that it reads, capped at this. */
const PAGE_WEIGHT_MAX = 32;
/** Allows four full pages at a time, or many small ones. With more, all of their reads would time out together. */
const WEIGHT_MAX = 4 * PAGE_WEIGHT_MAX;

type KeyState = Omit<Change, "key">;

interface ValuesPlan {
  readonly plan: ChangesPlan;
  readonly request: ChangesRequest;
  /** Timeout of the reads, excluding the time in the queue. */
  readonly timeoutMs: number;
}

/**
 * Reads the values for a change feed page, if the subscriber wants them. The logs have only key names and metadata.
 * Pages queue here for their turn; the limit on concurrent pages in `ChangeFeed` bounds that queue.
 */
export class ChangeValues {
  readonly #modules: ChangesModules & ReadValuesModules;
  /** Used as a weighted semaphore: it counts page weights, not bytes. */
  readonly #budget = new ByteBudget(WEIGHT_MAX);

  constructor(modules: ChangesModules & ReadValuesModules) {
    this.#modules = modules;
  }

  /**
   * Adds each key's current value, which may be newer than its change.
   *
   * @returns a prefix of `changes`: as many as fit into a page and could be read in time
   * @throws KvError when the first value cannot be read
   */
  async add(changes: readonly Change[], values: ValuesPlan): Promise<readonly Change[]> {
    const live = changes.filter(isLive);
    if (live.length === 0) return changes;
    const results = (await this.#read(live, values)).values();
    const page: Change[] = [];
    for (const change of changes) {
      const state = isLive(change) ? results.next().value : change;
      if (state === undefined) break;
      const { version, expired, siblings } = state;
      page.push({ key: change.key, version, expired, siblings });
    }
    return page;
  }

  async #read(
    live: readonly Change[],
    { plan, request, timeoutMs }: ValuesPlan,
  ): Promise<readonly KeyState[]> {
    const { bucket, requestId, traceparent, span, user } = request;
    const weight = Math.min(live.length, PAGE_WEIGHT_MAX);
    if (!this.#budget.enter(weight, user))
      await new Promise<void>((resolve) => this.#budget.wait(weight, resolve, user));
    try {
      const now = this.#modules.clock.now();
      const endsAt = now + timeoutMs;
      const results = await readValues(
        live.map(({ key }) => ({
          kind: "read",
          bucket,
          key,
          r: undefined,
          requestId,
          traceparent,
          span,
          user,
        })),
        { bytesMax: VALUES_BYTES_MAX, lastBatchAt: now + timeoutMs / 2, endsAt },
        this.#modules,
      );
      const states: KeyState[] = [];
      for (const [at, result] of results.entries()) {
        const change = live[at] as Change;
        try {
          states.push(
            isSameState(change, result)
              ? result
              : await this.#stabilised(change, result, { plan, endsAt }),
          );
        } catch (error) {
          if (states.length === 0 || !(error instanceof KvError)) throw error;
          break;
        }
      }
      return states;
    } finally {
      this.#budget.leave(weight, user);
    }
  }

  /**
   * The state to deliver for a key that was written after its change was resolved.
   *
   * With R = 1 or background read repair, an ordinary read can return an unfinished write that only n1 has. If the feed
   * delivered it and n1 then failed, the older version could follow it, or the subscriber could keep a value that no
   * read returns. So in such a bucket the key is read again, in the way of `resolveChanges`.
   *
   * @throws KvError as a read does
   */
  async #stabilised(
    { key }: Change,
    found: KeyState,
    { plan, endsAt }: { readonly plan: ChangesPlan; readonly endsAt: Instant },
  ): Promise<KeyState> {
    const { bucket, partitionSegments } = plan.feed;
    const address = recordKey(bucket, key, partitionSegments);
    const replicas = plan.replicasOf(partitionOfRecordKey(address));
    const holders = holdersNeeded(replicas);
    const { mode, readRepair } = propertiesOf(plan.clusterConfig, bucket);
    const isReadStable =
      mode === "strong" || (readRepair === "blocking" && replicas.r + replicas.extra >= holders);
    if (isReadStable) return found;
    const { readAndRepair, timestamps } = this.#modules;
    return viewOf(await readAndRepair(address, holders, endsAt), timestamps.latest(NO_TIMESTAMP));
  }
}

/** Compares the versions by the writes that made them. A change has no values yet. */
function isSameState(change: KeyState, found: KeyState): boolean {
  const versionsOf = ({ version, siblings }: KeyState) =>
    version === undefined ? siblings : [version];
  const [ours, theirs] = [versionsOf(change), versionsOf(found)];
  return (
    ours.length === theirs.length &&
    ours.every(
      ({ timestamp, actor }, at) =>
        timestamp === theirs[at]?.timestamp && actor === theirs[at].actor,
    )
  );
}

function isLive({ version, expired, siblings }: Change): boolean {
  return siblings.length > 0 || (version?.content !== undefined && !expired);
}
