import {
  changeKey,
  changesEnd,
  CHANGES_RANGE,
  parseChangeKey,
  parseChangeValue,
} from "../../core/changes/log-key.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { BucketName } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { ScanRange } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { Pauses } from "../pauses.ts";
import { Expiries } from "./expiries.ts";
import type { ExpiriesModules } from "./expiries.ts";
import { holdsOnly } from "../store/change-log.ts";
import type { Logged } from "../store/change-log.ts";

/** How often values are looked for that have expired. */
const LOOK_MS = 1_000;
/** Handled at a time: a node does nothing else meanwhile. */
const PAGE = { entriesMax: 250, bytesMax: 256 * 1024 };
/** Whoever is further behind begins anew, which is no more work than to read so long a log. */
const ENTRIES_MAX = 5_000_000;
/** So many new entries are a reason to look whether there are too many. */
const TRIM_EVERY = 100_000;
/** Names that are read to find out whether a bucket was empty. More than that are written only to one that is in use. */
const NAMES_MAX = 1_000;

interface LogKeeperModules extends Omit<ExpiriesModules, "isEnding"> {
  readonly document: () => ClusterConfig;
  readonly telemetry: Telemetry;
}

/** Keeps this node's log of changes: which buckets are in it, that values which expire are, and that it stays bounded. */
export class LogKeeper {
  readonly #modules: LogKeeperModules;
  readonly #pauses: Pauses;
  readonly #expiries: Expiries;
  #running: Promise<void> | undefined;
  #judging: Promise<void> = Promise.resolve();
  /** At this entry the log is looked through for what is too old. */
  #trimAt = 0;

  constructor(modules: LogKeeperModules) {
    this.#modules = modules;
    this.#pauses = new Pauses(modules.clock);
    this.#expiries = new Expiries({ ...modules, isEnding: () => this.#pauses.ended });
    this.onConfig();
  }

  start(): void {
    this.#running = this.#run();
  }

  /** From now on changes are logged in the buckets that the document says can be followed. */
  onConfig(): void {
    const { changeLog, commits, document } = this.#modules;
    const before = new Set(changeLog.buckets.values());
    const write = changeLog.onConfig(document());
    if (write === undefined) return;
    this.#trimAt = 0;
    const begun = [...changeLog.buckets].filter(([, logged]) => !before.has(logged));
    this.#judging = this.#judging
      .then(() => commits.put({ kind: "local", writes: [write] }))
      .then(() => changeLog.onReady(begun.map(([name]) => name)))
      .then(() => this.#judge(begun))
      .catch((error: unknown) => this.#failed(error));
  }

  /** Resolves when the copy of the partition may count. @throws StorageError */
  async onCopied(partition: number): Promise<void> {
    const { changeLog, commits } = this.#modules;
    const write = changeLog.onCopied(partition);
    if (write !== undefined) await commits.put({ kind: "local", writes: [write] });
  }

  async close(): Promise<void> {
    this.#pauses.end();
    await this.#running;
    await this.#judging;
  }

  async #run(): Promise<void> {
    for (;;) {
      await this.#pauses.pause(LOOK_MS);
      if (this.#pauses.ended) return;
      try {
        await this.#makeReady();
        await this.#expiries.look();
        await this.#trim();
      } catch (error) {
        this.#failed(error);
      }
    }
  }

  /** Buckets that could not be noted when they began to be followed, perhaps because the disk was full. */
  async #makeReady(): Promise<void> {
    const { changeLog, commits } = this.#modules;
    for (const name of changeLog.buckets.keys()) {
      const write = changeLog.isReady(name) ? undefined : changeLog.learn(name, {});
      if (write === undefined) continue;
      await commits.put({ kind: "local", writes: [write] });
      changeLog.onReady([name]);
    }
  }

  #failed(error: unknown): void {
    this.#modules.telemetry.log.warn({ err: error }, "change log maintenance failed");
  }

  /** A log that began with an empty bucket tells all that this directory ever held. */
  async #judge(begun: readonly (readonly [BucketName, Logged])[]): Promise<void> {
    const { changeLog, commits, storage } = this.#modules;
    for (const [bucket, { from }] of begun) {
      const range = {
        after: changeKey(bucket, from - 1),
        before: changeKey(bucket, changeLog.end + 1),
      };
      const { entries, ended } = await storage.scan(range, { ...PAGE, entriesMax: NAMES_MAX });
      const named = entries.flatMap(({ key, value }) => parseChangeValue(key, value) ?? []);
      const isFullyLogged =
        ended && (await holdsOnly(storage, bucket, new Set(named.map(latin1Text))));
      if (!isFullyLogged) continue;
      const write = changeLog.learn(bucket, { stamp: NO_TIMESTAMP, knowsExpiries: true });
      if (write !== undefined) await commits.put({ kind: "local", writes: [write] });
    }
  }

  /** Removes what is too long ago, and what buckets left behind that cannot be followed any more. */
  async #trim(): Promise<void> {
    const { changeLog, commits, storage } = this.#modules;
    if (changeLog.end < this.#trimAt) return;
    this.#trimAt = changeLog.end + TRIM_EVERY;
    const cut = changeLog.end - ENTRIES_MAX;
    for (const name of changeLog.buckets.keys()) {
      const write = changeLog.cut(name, cut);
      if (write !== undefined) await commits.put({ kind: "local", writes: [write] });
    }
    let range: ScanRange = CHANGES_RANGE;
    // Each bucket's entries are in order, so only the first of each are looked at.
    for (;;) {
      const { entries } = await storage.scan(range, PAGE);
      const [first] = entries;
      const bucket = first && parseChangeKey(first.key)?.bucket;
      if (first === undefined || bucket === undefined || this.#pauses.ended) return;
      const from = changeLog.buckets.get(bucket)?.from ?? Infinity;
      const old = entries.filter(({ key }) => {
        const entry = parseChangeKey(key);
        return entry?.bucket === bucket && entry.number < from;
      });
      const writes = old.map(({ key }) => ({ key, value: undefined }));
      if (writes.length > 0) await commits.put({ kind: "local", writes });
      else range = { ...range, after: changesEnd(bucket) };
    }
  }
}
