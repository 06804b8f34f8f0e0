import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { base64url, compareBytes, equalBytes, fromBase64url } from "../../core/encoding/bytes.ts";
import { keyBytes, targetOf } from "../calls/target.ts";
import type { WaitLimits } from "../sending/order/call-order.ts";
import type { Hold } from "../sending/order/hold.ts";
import type { Sender } from "../sending/sender.ts";

type Key = string | Uint8Array;

interface KeyRange {
  readonly bucket?: string | undefined;
  readonly prefix: Key;
  readonly start?: Key | undefined;
  readonly end?: Key | undefined;
}

/**
 * Keeps a `deletePrefix` in the call order, without making other calls wait for its scan, which can take minutes.
 *
 * Invariant: a key that another call of this client uses during the scan is deleted here, at the deletion's place in that
 * key's order, and the scan does not delete it afterwards. Otherwise the scan could miss the put before it, or delete
 * the put after it.
 */
export class EarlyDeletes {
  readonly #bucket: string;
  readonly #prefix: Uint8Array;
  readonly #start: Uint8Array | undefined;
  readonly #end: Uint8Array | undefined;
  readonly #pathPrefix: string;
  readonly #limits: WaitLimits;
  readonly #sender: Sender;
  readonly #hold: Hold;
  /** By path. */
  readonly #deletes = new Map<string, Promise<void>>();
  #stopWatching: (() => void) | undefined;

  constructor(
    { bucket = DEFAULT_BUCKET, prefix, start, end }: KeyRange,
    limits: WaitLimits,
    { sender, hold }: { readonly sender: Sender; readonly hold: Hold },
  ) {
    this.#bucket = bucket;
    this.#prefix = keyBytes(prefix);
    this.#start = start === undefined ? undefined : keyBytes(start);
    this.#end = end === undefined ? undefined : keyBytes(end);
    // Base64 encodes three bytes at a time.
    const whole = this.#prefix.subarray(0, this.#prefix.length - (this.#prefix.length % 3));
    this.#pathPrefix = `/v1/kv64/${bucket}/${base64url(whole)}`;
    this.#limits = limits;
    this.#sender = sender;
    this.#hold = hold;
  }

  start(remove: (key: Uint8Array) => Promise<void>, onError: (error: unknown) => void): void {
    const { abandoned } = this.#sender;
    const onUse = (path: string): void => {
      const key = this.#deletes.has(path) ? undefined : this.#keyAt(path);
      if (key === undefined) return;
      // First, because the claim below lets other deletions report the same key to this one.
      this.#deletes.set(path, Promise.resolve());
      const inTurn = async (own: Hold): Promise<void> => {
        own.claim(path, "write");
        await own.turn(this.#limits);
        // The key may be absent now, and then gets no delete that would settle them.
        const keys = [{ path, access: "write", overwrites: "always" }] as const;
        if (abandoned.precede(keys))
          await abandoned.settle(keys, { ...this.#limits, writeIds: [] });
        await remove(key);
      };
      const deleting = this.#hold.within(() => this.#sender.hold({ hasFunction: false }, inTurn));
      this.#deletes.set(path, deleting.catch(onError));
    };
    this.#stopWatching = this.#hold.watchRange({ pathPrefix: this.#pathPrefix, onUse });
    for (const path of abandoned.paths) if (path.startsWith(this.#pathPrefix)) onUse(path);
  }

  has(key: Key): boolean {
    return this.#deletes.size > 0 && this.#deletes.has(targetOf(key, this.#bucket, {}));
  }

  /** Call it after the scan. @returns whether there were any */
  async finish(): Promise<boolean> {
    this.#stopWatching?.();
    await Promise.all(this.#deletes.values());
    return this.#deletes.size > 0;
  }

  /** @returns undefined if the key is outside the range */
  #keyAt(path: string): Uint8Array | undefined {
    const key = fromBase64url(path.slice(path.lastIndexOf("/") + 1)) as Uint8Array;
    const isInRange =
      equalBytes(key.subarray(0, this.#prefix.length), this.#prefix) &&
      (this.#start === undefined || compareBytes(key, this.#start) >= 0) &&
      (this.#end === undefined || compareBytes(key, this.#end) < 0);
    return isInRange ? key : undefined;
  }
}
