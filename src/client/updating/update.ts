import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { copyOfKey, isThenable, spreadable } from "../arguments.ts";
import type { BoundedWaits } from "../sending/bounded-waits.ts";
import {
  SHARED_START,
  UPDATE_HOOKS,
  type DeleteOptions,
  type GetOptions,
  type Merge,
  type Merged,
  type PutOptions,
  type UpdateOptions,
} from "../calls/call-options.ts";
import type { Value } from "../calls/content.ts";
import { copyOfValue } from "../calls/copies.ts";
import type { ClientModules } from "../options.ts";
import { ContentionBackoff } from "./contention-backoff.ts";
import { contentsOf, etagOf, type ReadResult } from "../responses/reading.ts";
import type { WriteResult } from "../responses/results.ts";
import { retryConflicts, type Deadline } from "./conflict-retries.ts";
import { keptContentOf } from "./kept-content.ts";
import { keepsTtl, keptTtlOf } from "./keep-ttl.ts";
import { targetOf } from "../calls/target.ts";
import type { Sender } from "../sending/sender.ts";
import type { Hold } from "../sending/order/hold.ts";

const OUT_OF_TIME = "reading and merging took up the whole timeout; nothing was written";
/** Maximum number of idle keys whose contention backoff is remembered. */
const IDLE_MAX = 1_000;

type Key = string | Uint8Array;

interface Calls {
  readonly get: (key: Key, options: GetOptions) => Promise<ReadResult>;
  readonly put: (key: Key, value: Value, options: PutOptions) => Promise<WriteResult>;
  readonly delete: (key: Key, options: DeleteOptions) => Promise<WriteResult>;
}

interface UpdateContext {
  readonly options: UpdateOptions & { readonly timeoutMs: number };
  readonly calls: Calls;
  readonly modules: ClientModules;
  readonly backoff: ContentionBackoff;
  readonly waits: BoundedWaits;
  readonly hold: Hold;
}

/**
 * Performs `KvClient.update`. One client's updates of a key run one at a time even with `ordered: false`, because
 * concurrent ones would only conflict with each other.
 */
export class KeyUpdates {
  readonly #sender: Sender;
  readonly #context: Pick<UpdateContext, "calls" | "modules" | "waits">;
  /** Of the keys without a running update, the least recently used first. */
  readonly #backoffs = new Map<string, ContentionBackoff>();

  constructor(calls: Calls, sender: Sender, modules: ClientModules) {
    this.#sender = sender;
    this.#context = { calls, modules, waits: sender.waits };
  }

  run(
    key: Key,
    merge: Merge<Value>,
    options: UpdateOptions,
    timeoutMs: number,
  ): Promise<WriteResult | undefined> {
    const { bucket, signal, session } = options;
    const keyCopy = copyOfKey(key);
    const context = { ...this.#context, options: { ...spreadable(options), timeoutMs } };
    const id = targetOf(key, bucket, {});
    return this.#sender.hold({ hasFunction: true }, async (hold) => {
      hold.claim(id, "write");
      if (session !== undefined) hold.claim(session, "write");
      await hold.turn({ timeoutMs, signal });
      const backoff = this.#backoffs.get(id) ?? new ContentionBackoff(this.#context.modules.random);
      this.#backoffs.delete(id);
      try {
        return await update(keyCopy, merge, { ...context, backoff, hold });
      } finally {
        if (!backoff.isFree) this.#remember(id, backoff);
      }
    });
  }

  #remember(id: string, backoff: ContentionBackoff): void {
    this.#backoffs.set(id, backoff);
    const [oldest] = this.#backoffs.keys();
    if (oldest !== undefined && this.#backoffs.size > IDLE_MAX) this.#backoffs.delete(oldest);
  }
}

/**
 * Reads the key, merges its values and writes the result, which supersedes exactly the versions that were read.
 * @returns undefined if the merge left the key unchanged.
 */
async function update(
  key: Key,
  merge: Merge<Value>,
  { options, calls, modules, backoff, waits, hold }: UpdateContext,
): Promise<WriteResult | undefined> {
  const { roundsMax, timeoutMs, signal } = options;
  const firstMs = backoff.begin(modules.now());
  if (firstMs > 0) await modules.sleep(firstMs, signal);
  return retryConflicts(
    (deadline) => readAndWrite(key, merge, { options, calls, waits, hold, ...deadline }),
    { what: "update", roundsMax, timeoutMs, signal },
    { ...modules, backoff },
  );
}

/** One round. Its calls share the update's deadline. */
async function readAndWrite(
  key: Key,
  merge: Merge<Value>,
  {
    options,
    calls,
    waits,
    hold,
    sharedStart,
    leftMs,
  }: Pick<UpdateContext, "options" | "calls" | "waits" | "hold"> & Deadline,
): Promise<WriteResult | undefined> {
  const {
    bucket = DEFAULT_BUCKET,
    r,
    roundsMax: _,
    keepTtl: _keepTtl,
    timeoutMs,
    signal,
    session,
    [UPDATE_HOOKS]: hooks,
    ...write
  } = options;
  const shared = { bucket, session, timeoutMs, signal, [SHARED_START]: sharedStart };
  const reading = await calls.get(key, { r, ...shared });
  hooks?.onRead(reading);
  const returned = merge(contentsOf(reading));
  // At once, because the merge of another update may refill the same buffer before this one is written.
  const copy = (value: Merged<Value>) =>
    value === undefined || value === null ? value : copyOfValue(value, write.contentType);
  const limits = { timeoutMs: leftMs(), signal, detail: OUT_OF_TIME };
  const merged = isThenable(returned)
    ? await hold.awaitFunction(waits.wait(Promise.resolve(returned).then(copy), limits))
    : copy(returned);
  signal?.throwIfAborted();
  if (merged === undefined) return undefined;
  if (leftMs() <= 0) throw new KvError("write-unavailable", OUT_OF_TIME);
  const seen = whatWasSeen(reading);
  const { w, durability } = write;
  // There is nothing to delete.
  if (merged === null && seen.ifAbsent) return undefined;
  try {
    if (merged === null) return await calls.delete(key, { w, durability, ...seen, ...shared });
    const content = keptContentOf(reading, merged, write);
    const ttl = keepsTtl(options, reading) ? keptTtlOf(reading) : {};
    const put = { ...write, ...content, ...ttl, ...seen, ...shared };
    return await calls.put(key, merged.value, Object.assign(put, hooks?.onPut(put)));
  } catch (error) {
    throw hasCode(error, "conditional-needs-strong-bucket") ? keepsLastWrite(bucket, error) : error;
  }
}

/** How the write refers to what was read: by a causal context, where the bucket has them, or by a condition. */
function whatWasSeen(reading: ReadResult): Pick<PutOptions, "context" | "ifMatch" | "ifAbsent"> {
  const { context } = reading;
  if (context !== undefined) return { context };
  if (reading.kind === "absent") return { ifAbsent: true };
  return { ifMatch: etagOf(reading) };
}

function keepsLastWrite(bucket: string, cause: KvError): KvError {
  const detail = `bucket '${bucket}' keeps only the last write, so a concurrent update could be lost; update() needs mode siblings or strong`;
  return new KvError("bucket-mode-unfit", detail, {}, { cause });
}
