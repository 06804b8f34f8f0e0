import type { BucketName } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { PATIENCE_MS_MAX, type Intent } from "../../core/version/strong/intent.ts";
import { sleep, type Clock } from "../../ports/clock.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { StorageError } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Worker } from "../background/worker.ts";
import { INTENT_INDEX } from "../store/indexes/key-index.ts";
import type { Store } from "../store/store.ts";
import { repairOnLiveReplicas, Repairs } from "./repairs.ts";

const SWEEP_INTERVAL_MS = 500;
/** How long a drain lets running transactions finish before it aborts them. */
const DRAIN_GRACE_MS = 100;
const DRAIN_MS_MAX = 1_000;
const DRAIN_POLL_MS = 5;

interface IntentRecoveryModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly repair: (key: RecordKey, replicas: number) => Promise<number>;
  readonly replicas: Replicas;
  /** Aborts or completes the intent's transaction. @throws KvError */
  readonly resolve: (key: RecordKey, intent: Intent) => Promise<void>;
  readonly store: Pick<Store, "commits" | "intents" | "storage" | "stored">;
  readonly telemetry: Telemetry;
}

/** Ends the transactions whose coordinator has failed, so that listings, the change feed and mirrors get all their writes. */
export class IntentRecovery extends Worker {
  readonly #modules: IntentRecoveryModules;
  readonly #repairs: Repairs;

  constructor(modules: IntentRecoveryModules) {
    super(modules.clock, { run: () => this.#sweep(), firstMs: 0, everyMs: SWEEP_INTERVAL_MS });
    this.#modules = modules;
    this.#repairs = new Repairs(modules);
  }

  /**
   * Ends the transactions that have an intent on this replica now, in one bucket or in all.
   * @returns false if one has not ended in time
   */
  async drain(bucket?: BucketName): Promise<boolean> {
    const { clock, store } = this.#modules;
    const { intents } = store;
    if (!intents.isComplete) await this.#load();
    const begun = clock.now();
    let recovery: Promise<void> | undefined;
    while (intents.isComplete && !this.isStopped && clock.now() < begun + DRAIN_MS_MAX) {
      const isPatient = clock.now() < begun + DRAIN_GRACE_MS;
      const left = intents.keysUpTo(isPatient ? Infinity : begun, bucket);
      if (left.length === 0) return true;
      if (!isPatient) recovery ??= this.#recoverAll(left);
      await sleep(clock, DRAIN_POLL_MS);
    }
    return false;
  }

  async #sweep(): Promise<void> {
    const { clock, store, telemetry } = this.#modules;
    const { intents } = store;
    if (!intents.isComplete) await this.#load();
    const overdueAt = clock.now() - PATIENCE_MS_MAX;
    await this.#recoverAll(intents.keysUpTo(overdueAt));
    telemetry.metrics.stuckIntents.with().set(intents.keysUpTo(overdueAt).length);
  }

  #recoverAll(keys: readonly RecordKey[]): Promise<void> {
    return this.#repairs.run(keys, {
      repair: (key) => this.#recover(key),
      isEnded: () => this.isStopped,
      onFailure: () => {
        // The next sweep finds the key again.
      },
    });
  }

  async #load(): Promise<void> {
    const { intents, storage } = this.#modules.store;
    try {
      for await (const keys of INTENT_INDEX.pages(storage)) {
        if (this.isStopped) return;
        for (const key of keys) intents.add(key);
      }
      intents.isComplete = true;
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
    }
  }

  /** @returns the size of the record */
  async #recover(key: RecordKey): Promise<number> {
    const { clock, resolve, store } = this.#modules;
    const readAt = clock.now();
    const [found] = await store.stored.getMany([key]);
    if (found?.kind !== "full") return 0;
    const { record } = found;
    if (record?.mode !== "strong" || record.intent === undefined) {
      store.intents.dismiss(key, readAt);
      await store.commits.maintain({ kind: "rewrite", key });
      return 0;
    }
    await resolve(key, record.intent);
    // The other replicas may have resolved it long ago, so that the steps changed nothing.
    if (!this.isStopped) await repairOnLiveReplicas(key, this.#modules);
    return record.bytes.length;
  }
}
