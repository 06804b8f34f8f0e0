import type { BucketName } from "../../../core/ids.ts";
import type { RecordKey } from "../../../core/record-key.ts";
import { PATIENCE_MS_MAX, type Intent } from "../../../core/version/strong/intent.ts";
import { sleep, type Instant } from "../../../ports/clock.ts";
import { StorageError } from "../../../ports/storage.ts";
import { Worker } from "../../background/worker.ts";
import { INTENT_INDEX } from "../../replica/store/indexes/key-index.ts";
import type { Store } from "../../replica/store/store.ts";
import { repairOnLiveReplicas, Repairs, type RepairModules } from "./repairs.ts";
import { awaitAll } from "../../../coordinator/await-all.ts";

const SWEEP_INTERVAL_MS = 500;
/** How long `drain` lets running transactions finish before it aborts them. */
const DRAIN_GRACE_MS = 100;
const DRAIN_MS_MAX = 1_000;
const DRAIN_POLL_MS = 5;

interface IntentRecoveryModules extends RepairModules {
  /** Aborts or completes the intent's transaction. @throws KvError */
  readonly resolve: (key: RecordKey, intent: Intent) => Promise<void>;
  readonly store: Pick<Store, "commits" | "intents" | "storage" | "stored">;
}

/**
 * Ends the transactions whose coordinator has failed. A transaction locks each of its keys with an intent, which also
 * holds the staged write. A client that meets an abandoned intent resolves it, but a key that nobody touches would keep
 * it, and listings, the change feed and mirrors would never get that write. So each replica looks for intents that it
 * has stored for too long, and aborts or completes their transactions.
 */
export class IntentRecovery extends Worker {
  readonly #modules: IntentRecoveryModules;
  readonly #repairs: Repairs;

  constructor(modules: IntentRecoveryModules) {
    super(modules, {
      name: "intent-recovery",
      run: () => this.#sweep(),
      firstMs: 0,
      everyMs: SWEEP_INTERVAL_MS,
    });
    this.#modules = modules;
    this.#repairs = new Repairs(modules);
  }

  /**
   * Ends the transactions that have an intent on this replica now, in one bucket or in all. A write pause and a
   * mirror's promotion call this, so that no earlier transaction applies a write afterwards.
   *
   * @returns false if one has not ended in time
   */
  async drain(bucket?: BucketName): Promise<boolean> {
    const { clock, store } = this.#modules;
    const { intents } = store;
    if (!intents.isComplete) await this.#loadIndex();
    const begun = clock.now();
    // The grace period waits for all intents, even new ones. After it, only those stored before `begun` count. Their
    // recovery is started once and not awaited, so that the time limit holds.
    let recovery: Promise<void> | undefined;
    while (intents.isComplete && !this.isStopped && clock.now() < begun + DRAIN_MS_MAX) {
      const isInGracePeriod = clock.now() < begun + DRAIN_GRACE_MS;
      const left = intents.keysUpTo(isInGracePeriod ? Infinity : begun, bucket);
      if (left.length === 0) return true;
      if (!isInGracePeriod) recovery ??= this.#recoverAll(left, begun);
      await sleep(clock, DRAIN_POLL_MS);
    }
    return false;
  }

  async #sweep(): Promise<void> {
    const { clock, store, telemetry } = this.#modules;
    const { intents } = store;
    if (!intents.isComplete) await this.#loadIndex();
    // No transaction may make others wait for longer than `PATIENCE_MS_MAX`, so an older intent counts as abandoned.
    const overdueAt = clock.now() - PATIENCE_MS_MAX;
    await this.#recoverAll(intents.keysUpTo(overdueAt), overdueAt);
    telemetry.metrics.stuckIntents.with().set(intents.keysUpTo(overdueAt).length);
  }

  #recoverAll(keys: readonly RecordKey[], storedBy: Instant): Promise<void> {
    return this.#repairs.run(keys, {
      repair: (key) => this.#recover(key, storedBy),
      isEnded: () => this.isStopped,
      // The next sweep finds the key again.
      onFailure: (_, error) => this.noteFailure(error),
    });
  }

  /** Loads the index on disk into `intents`, the keys in memory. `isComplete` says that this has succeeded. */
  async #loadIndex(): Promise<void> {
    const { intents, storage } = this.#modules.store;
    try {
      for await (const keys of INTENT_INDEX.pages(storage)) {
        if (this.isStopped) return;
        for (const key of keys) intents.add(key);
      }
      intents.isComplete = true;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      this.noteFailure(error);
    }
  }

  /** @returns the size of the record, by which `Repairs` limits how many run at once; 0 if nothing was resolved */
  async #recover(key: RecordKey, storedBy: Instant): Promise<number> {
    const { clock, resolve, store } = this.#modules;
    const readAt = clock.now();
    const [found] = await store.stored.getMany([key]);
    // The whole record cannot be read now. The key stays in the index for the next sweep.
    if (found?.kind !== "full") return 0;
    const { record } = found;
    if (record?.mode !== "strong" || record.intents.length === 0) {
      // The index is out of date. `dismiss` drops the key from memory, unless it has got a new intent since `readAt`.
      // Rewriting the record drops the entry on disk.
      store.intents.dismiss(key, readAt);
      await store.commits.maintain({ kind: "rewrite", key });
      return 0;
    }
    // The key's later intents belong to transactions that may well be running.
    const old = record.intents.filter(({ id }) => store.intents.wasStoredBy(storedBy, key, id));
    await awaitAll(old.map((intent) => resolve(key, intent)));
    // If the other replicas resolved it long ago, `resolve` wrote nothing, and only a repair removes the intent here.
    if (!this.isStopped) await repairOnLiveReplicas(key, this.#modules);
    return record.bytes.length;
  }
}
