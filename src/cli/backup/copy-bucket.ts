import { completeReadQuorum } from "../../client/calls/bucket-calls.ts";
import { keyBytes } from "../../client/calls/target.ts";
import { isLeftOutOfCopies } from "../../client/prefix/spare-leases.ts";
import type {
  Bucket,
  ChangedValue,
  ChangesPage,
  KeyValue,
  KvClient,
  ReadResult,
} from "../../client/client.ts";
import { base64url } from "../../core/encoding/bytes.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { ordered } from "../rows/ordered.ts";
import { readAhead } from "../rows/read-ahead.ts";
import { ROW_TIMEOUT_MS } from "../rows/row-client.ts";
import type { Content, Row } from "../rows/row.ts";
import type { BackupWriter } from "./backup-writer.ts";
import type { BucketCopy } from "./manifest.ts";
import type { NodeTime } from "./node-time.ts";
import type { FindDeleted } from "./unidentified-keys.ts";
import { RowNumbers } from "./row-numbers.ts";

/** How long to try to catch up with a change feed before giving up. */
const CATCH_UP_MS_MAX = 15 * 60_000;
const PROBE_MS = 1_000;
const CONCURRENT_READS = 128;

/** A linearizable read of a `strong` key. */
export type ReadKey = (bucket: string, key: Uint8Array) => Promise<ReadResult>;

export interface CopyModules {
  readonly client: Pick<KvClient, "list" | "changesPage">;
  readonly writer: Pick<BackupWriter, "begin" | "add" | "checkpoint" | "forget">;
  readonly time: Pick<NodeTime, "before">;
  readonly findDeleted?: FindDeleted | undefined;
  readonly includeLeases?: boolean | undefined;
  readonly onLeaseOmitted?: () => void;
  readonly signal: AbortSignal;
  readonly onRow: () => void;
}

export interface Copied extends Omit<BucketCopy, "properties"> {
  /** Every write acknowledged by this time is in the copy. */
  readonly fromMs: number;
  /** Why this is a full copy although the earlier backup has a cursor. */
  readonly fullCopyReason?: string | undefined;
}

/**
 * Copies a bucket in full, or its changes since a cursor. The work has two steps so that the change feeds of all buckets
 * can be read last, which brings all copies to nearly the same point in time.
 */
export class BucketCopier {
  readonly #bucket: Bucket;
  readonly #modules: CopyModules;
  #cursor: string | undefined;
  /** All keys were listed, not only changes. */
  #isFullCopy = false;
  #fullCopyReason: string | undefined;
  #fromMs = 0;
  #rows = 0;

  constructor(bucket: Bucket, modules: CopyModules) {
    this.#bucket = bucket;
    this.#modules = modules;
  }

  /** @param since undefined: list all keys, because no earlier backup has the bucket or it has no change feed */
  async begin(since: string | undefined): Promise<void> {
    this.#cursor = since;
    if (since === undefined) await this.#list();
  }

  /** Fails quickly if too few replicas are up. A bucket that is merely slow passes. */
  async probe(): Promise<void> {
    const { client, signal } = this.#modules;
    if (this.#isFullCopy && this.#cursor === undefined) return;
    const options = { bucket: this.#bucket.name, r: completeReadQuorum(this.#bucket), signal };
    try {
      await client.list({ ...options, pageLimit: 1, timeoutMs: PROBE_MS }).next();
    } catch (error) {
      if (hasCode(error, "read-unavailable")) throw error;
    }
  }

  get copied(): Copied {
    return {
      isWhole: this.#isFullCopy,
      rows: this.#rows,
      cursor: this.#cursor,
      fromMs: this.#fromMs,
      fullCopyReason: this.#fullCopyReason,
    };
  }

  /** Adds the changes made since `begin`, or since the last call. */
  async finish(): Promise<void> {
    try {
      await this.#finish();
    } catch (error) {
      if (!hasCode(error, "cursor-too-old", "cursor-invalid", "changes-off")) throw error;
      await this.#list();
      // The node's advice is for subscribers; an operator must not read it as "discard your backup".
      this.#fullCopyReason = error.message.replace(/: [^:]*without a cursor$/, "");
      await this.#finish();
    }
  }

  /** The changes after those that were appended. */
  async #nextPage(): Promise<ChangesPage<ChangedValue>> {
    const [{ name }, since] = [this.#bucket, this.#cursor];
    if (since === undefined)
      throw new KvError("changes-off", `bucket '${name}' had no change feed when it was copied`);
    return this.#modules.client.changesPage(name, { since, values: true, ...this.#limits() });
  }

  /** Without a cursor it stays, so the next increment repeats the changes. */
  async append({
    changes,
    cursor = this.#cursor,
  }: {
    readonly changes: readonly ChangedValue[];
    readonly cursor?: string | undefined;
  }): Promise<void> {
    await this.#modules.writer.begin({ bucket: this.#bucket.name, isNews: true });
    for (const change of changes) await this.#add(change.key, this.#contentsOf(change));
    this.#cursor = cursor;
  }

  /** Like `finish`, but lists a `strong` bucket without a change feed again. If it fails, the copy stays as it was. */
  async refresh(): Promise<void> {
    const before = this.copied;
    const rollBack = await this.#modules.writer.checkpoint();
    try {
      if (this.#cursor === undefined && this.#bucket.mode === "strong") await this.#list();
      await this.finish();
    } catch (error) {
      await rollBack();
      this.#cursor = before.cursor;
      this.#isFullCopy = before.isWhole;
      this.#fullCopyReason = before.fullCopyReason;
      this.#fromMs = before.fromMs;
      this.#rows = before.rows;
      throw error;
    }
  }

  /** Adds the current state of these keys, given in base64url. The cursor stays, so the next increment repeats them. */
  async reread(keys: Iterable<string>, read: ReadKey): Promise<void> {
    const bucket = this.#bucket.name;
    await this.#modules.writer.begin({ bucket, isNews: true });
    const rows = ordered(keys, CONCURRENT_READS, async (text) => {
      const key = Buffer.from(text, "base64url");
      return { key, contents: this.#contentsOf(await read(bucket, key)) };
    });
    for await (const { key, contents } of rows) await this.#add(key, contents);
  }

  async #finish(): Promise<void> {
    // A bucket that was removed during its listing may have been created again.
    if (this.#cursor === undefined && !this.#isFullCopy) await this.#list();
    if (this.#cursor !== undefined) await this.#catchUp();
  }

  async #list(): Promise<void> {
    const { client, findDeleted, time, writer } = this.#modules;
    const bucket = this.#bucket.name;
    await writer.forget(bucket);
    this.#rows = 0;
    this.#fromMs = await time.before();
    this.#cursor = await this.#cursorNow();
    await writer.begin({ bucket, isNews: false });
    const options = {
      bucket,
      values: true,
      r: completeReadQuorum(this.#bucket),
      ...this.#limits(),
    } as const;
    const listed = new RowNumbers();
    for await (const { entries } of readAhead(client.list(options))) {
      for (const entry of entries) {
        if (findDeleted !== undefined) listed.set(base64url(keyBytes(entry.key)), 0);
        const contents = this.#contentsOf(entry);
        if (contents[0] !== DELETED) await this.#add(entry.key, contents);
      }
    }
    for await (const key of findDeleted?.(this.#bucket, listed) ?? []) {
      await writer.begin({ bucket, isNews: true });
      await this.#add(key, [DELETED]);
    }
    this.#isFullCopy = true;
  }

  /** @returns undefined if the bucket has no change feed */
  async #cursorNow(): Promise<string | undefined> {
    const { name, changes } = this.#bucket;
    if (changes !== "on") return undefined;
    const options = { since: "now", pageLimit: 1, ...this.#limits() };
    try {
      return (await this.#modules.client.changesPage(name, options)).cursor;
    } catch (error) {
      if (hasCode(error, "changes-off")) return undefined;
      throw error;
    }
  }

  /** Adds changes until the feed has caught up with the time of the last request. */
  async #catchUp(): Promise<void> {
    const { name } = this.#bucket;
    const deadline = performance.now() + CATCH_UP_MS_MAX;
    for (;;) {
      this.#fromMs = await this.#modules.time.before();
      const page = await this.#nextPage();
      await this.append(page);
      if (page.isCurrent) return;
      if (performance.now() < deadline) continue;
      throw new CliError(
        EXIT.unavailable,
        `bucket '${name}' changes faster than its changes can be read`,
        "Take the backup when the write load is lower.",
      );
    }
  }

  #contentsOf(stored: KeyValue | ChangedValue | ReadResult): readonly Content[] {
    if (stored.kind === "absent") return [DELETED];
    if (stored.kind === "siblings") return stored.siblings.toReversed();
    if (this.#modules.includeLeases === true || !isLeftOutOfCopies(stored)) return [stored];
    this.#modules.onLeaseOmitted?.();
    // A lock is not backed up, but it may have replaced a value that was.
    return [DELETED];
  }

  #limits() {
    return { timeoutMs: ROW_TIMEOUT_MS, signal: this.#modules.signal };
  }

  async #add(key: string | Uint8Array, contents: Row["contents"]): Promise<void> {
    await this.#modules.writer.add({ bucket: this.#bucket.name, key: keyBytes(key), contents });
    this.#rows += 1;
    this.#modules.onRow();
  }
}

const DELETED: Content = { value: null, contentType: undefined, contentEncoding: undefined };
