import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { msOfTimestamp } from "../../../core/hlc.ts";
import type { BucketName } from "../../../core/ids.ts";
import { bucketOfRecordKey, keyOfRecordKey, type RecordKey } from "../../../core/record-key.ts";
import type { NodeView, Paused, PauseScope, UsedKeys } from "../../../ports/node-view.ts";
import { LIST_LIMIT_MAX, type Change, type Traced } from "../../../ports/operations.ts";
import { readableKey, readableRange, type GrantedOperations } from "../access/granted.ts";
import type { RequestAccess } from "../access/request-access.ts";

const ROUNDS_MAX = 8;
/** No further read starts after values of this size. The backup continues with another request. */
const BYTES_MAX = 32 * 1024 * 1024;
const CONCURRENT_READS = 32;
/** A pause has ended by then, so repeating its request could begin another. */
const REPEAT_MS_MAX = 1_000;

interface Modules {
  readonly access: RequestAccess;
  readonly operations: Pick<GrantedOperations, "changes" | "read">;
  readonly view: Pick<NodeView, "clockOffsetMaxMs" | "writePause">;
}

/**
 * Runs the last rounds of one backup on a node, so that their pause lasts no round trip to `kv`. The first round needs no
 * pause: it reads what has changed while the request travelled. `cli/backup` says why the result is consistent.
 */
export class PausedReads {
  /** In the order of their reads. */
  readonly changes: (Change & { readonly bucket: BucketName })[] = [];
  readonly #traced: Traced;
  readonly #modules: Modules;
  #bytes = 0;
  #pausedAt: number | undefined;

  constructor(traced: Traced, modules: Modules) {
    this.#traced = traced;
    this.#modules = modules;
  }

  /**
   * Reads the keys that transactions have used in these buckets, until no more are reported.
   * @returns the last report, with every key that has not been read since it was reported
   */
  async usedKeys(from: string, buckets: ReadonlySet<BucketName>): Promise<UsedKeys> {
    const others: RecordKey[] = [];
    let isDrained = true;
    try {
      for (let round = 0, cursor = from; ; round++) {
        // A repeated request waits for the transactions that slipped past the start. Nothing depends on its success.
        if (round > 0 && isDrained && this.#mayPause)
          isDrained = await this.#pause("transactions").then(Boolean, falseIfRefused);
        const used = await this.#modules.view.writePause.usedKeys(cursor);
        const keys: RecordKey[] = [];
        for (const key of used.keys)
          (buckets.has(bucketOfRecordKey(key)) ? keys : others).push(key);
        const isLast = keys.length === 0 || round === ROUNDS_MAX;
        if (isLast || !(await this.#read(keys).catch(falseIfRefused)))
          return { ...used, keys: [...others, ...keys] };
        cursor = used.cursor;
      }
    } finally {
      await this.#resume();
    }
  }

  /**
   * Reads these change feeds until a round brings no version written since about its start, and advances their cursors.
   * @returns the last round; `busy` is a bucket that kept changing
   */
  async feeds(
    cursors: Map<BucketName, string>,
  ): Promise<Paused & { readonly busy: BucketName | undefined }> {
    const readAll = (buckets: readonly BucketName[], sinceMs: number): Promise<boolean[]> =>
      Promise.all(buckets.map((bucket) => this.#readFeed(bucket, cursors, sinceMs)));
    await readAll([...cursors.keys()], 0);
    try {
      for (let round = 1; ; round++) {
        const paused = await this.#pause("writes");
        // Each member's clock may be `clockOffsetMaxMs` from the majority's.
        const sinceMs = paused.atMs - 2 * this.#modules.view.clockOffsetMaxMs;
        const buckets = paused.buckets.filter((bucket) => cursors.has(bucket));
        const busy = buckets[(await readAll(buckets, sinceMs)).indexOf(false)];
        if (busy === undefined || round === ROUNDS_MAX || this.#bytes > BYTES_MAX)
          return { ...paused, busy };
      }
    } finally {
      await this.#resume();
    }
  }

  /** @returns whether the feed has ended, and had no version from `sinceMs` on */
  async #readFeed(
    bucket: BucketName,
    cursors: Map<BucketName, string>,
    sinceMs: number,
  ): Promise<boolean> {
    const page = { prefix: EMPTY_BYTES, limit: LIST_LIMIT_MAX, waitMs: 0, withValues: true };
    const request = readableRange(this.#modules.access, {
      ...this.#traced,
      ...page,
      bucket,
      since: cursors.get(bucket),
      timeoutMs: undefined,
    });
    const { changes, cursor, isCurrent } = await this.#modules.operations.changes(request);
    for (const change of changes) this.#add(bucket, change);
    cursors.set(bucket, cursor);
    return (
      isCurrent &&
      changes.every(
        ({ version }) => version !== undefined && msOfTimestamp(version.timestamp) < sinceMs,
      )
    );
  }

  /** @returns false if the limit on bytes has left keys unread */
  async #read(keys: readonly RecordKey[]): Promise<boolean> {
    const read = async (recordKey: RecordKey): Promise<void> => {
      const [bucket, key] = [bucketOfRecordKey(recordKey), keyOfRecordKey(recordKey)];
      const address = readableKey(this.#modules.access, { bucket, key });
      const request = { ...this.#traced, ...address, r: undefined, timeoutMs: undefined };
      this.#add(bucket, { ...(await this.#modules.operations.read(request)), key });
    };
    for (let at = 0; at < keys.length; at += CONCURRENT_READS) {
      if (this.#bytes > BYTES_MAX) return false;
      // No read may outlast the request, so a failure waits for the others.
      const ends = await Promise.allSettled(keys.slice(at, at + CONCURRENT_READS).map(read));
      for (const end of ends) if (end.status === "rejected") throw end.reason;
    }
    return true;
  }

  #add(bucket: BucketName, change: Change): void {
    this.changes.push({ ...change, bucket });
    this.#bytes += change.key.length + (change.version?.content?.value.length ?? 0);
  }

  get #mayPause(): boolean {
    return this.#pausedAt === undefined || performance.now() - this.#pausedAt <= REPEAT_MS_MAX;
  }

  #pause(scope: PauseScope): Promise<Paused> {
    this.#pausedAt ??= performance.now();
    return this.#modules.view.writePause.pause(scope);
  }

  /** The pause also ends by itself. */
  async #resume(): Promise<void> {
    if (this.#pausedAt !== undefined)
      await this.#modules.view.writePause.resume().catch(falseIfRefused);
  }
}

function falseIfRefused(error: unknown): false {
  if (error instanceof KvError) return false;
  throw error;
}
