import { hasCode, KvError } from "../../core/errors.ts";
import { parseBucketName } from "../../core/ids.ts";
import { beginsWith } from "../../core/listing/key-range.ts";
import { checkOptions, checkWord } from "../arguments.ts";
import type { ChangedValue, ChangesPage } from "../calls/changes-page.ts";
import { OPTIONS } from "../calls/option-names.ts";
import { keyBytes } from "../calls/target.ts";
import type { ClientModules } from "../options.ts";
import { linkSignals } from "../shared-signal.ts";
import { nextTick } from "../timer.ts";
import { feedPages, type PageRequest } from "../updating/feed-pages.ts";
import { StatusReporter } from "../updating/feed-status.ts";
import { Entries } from "./entries.ts";
import {
  DECODE,
  type LiveChange,
  type LiveCopyOptions,
  type LiveCopyStatus,
  type LiveValue,
} from "./options.ts";

const BYTES_MAX = 64 * 1024 * 1024;
/** A long poll confirms only the moment at which it was sent, so a healthy copy's `currentAsOf` lags by up to two. */
const WAIT_MS = 5_000;
/** `staleMsMax` covers at least this many long polls: two, and the time to fail over. */
const POLLS_MIN = 4;
/** Before it loads the keys again, in case the nodes reject each new cursor too. */
const RELOAD_PAUSE_MS = 1_000;

type Key = string | Uint8Array;

interface Modules extends Pick<ClientModules, "now" | "random" | "sleep"> {
  readonly fetchPage: (request: PageRequest, signal: AbortSignal) => Promise<ChangesPage>;
  /** Aborts when the client closes. */
  readonly closing: AbortSignal;
}

/** On both clocks: the monotonic one stops while the machine is suspended, and the wall clock can be set back. */
interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/**
 * The keys of a bucket or prefix in memory, kept up to date from the change feed. Reads are synchronous. Values are
 * shared between reads, so do not modify them.
 *
 * A read throws `copy-stale` before {@link ready} and beyond `staleMsMax`. Once the copy has ended, it throws the cause.
 */
export class LiveCopy<V = LiveValue> implements Iterable<[Key, V]>, Disposable {
  /** Resolves when the copy is complete for the first time. It waits out an outage, and rejects if the copy ends first. */
  readonly ready: Promise<void>;
  readonly #bucket: string;
  readonly #options: LiveCopyOptions<V>;
  readonly #modules: Modules;
  readonly #ready = Promise.withResolvers<void>();
  readonly #ended = new AbortController();
  readonly #reporter = new StatusReporter((status) => this.#setStatus(status));
  #status: LiveCopyStatus = { state: "behind" };
  /** Invariant: `entries` was filled completely, and has every write that was acknowledged before `asOf`. */
  #shown: { readonly entries: Entries<V>; readonly asOf: Moment } | undefined;

  /** @internal Use `liveCopy` of a client or a JSON bucket. */
  constructor(bucket: string, options: LiveCopyOptions<V>, modules: Modules) {
    checkWord("a bucket's name", bucket);
    checkOptions(options, OPTIONS.liveCopy);
    this.#bucket = parseBucketName(bucket);
    this.#options = options;
    this.#modules = modules;
    this.ready = this.#ready.promise;
    // A program that does not await it gets the same error from its reads.
    this.ready.catch(() => {});
    void this.#run();
  }

  get status(): LiveCopyStatus {
    return this.#status;
  }

  /** The copy has every write that was acknowledged before this time, and may lack later ones. undefined before `ready`. */
  get currentAsOf(): Date | undefined {
    return this.#shown && new Date(this.#shown.asOf.wallMs);
  }

  get size(): number {
    return this.#entries().size;
  }

  /**
   * @returns undefined if the key has no value
   * @throws RangeError for a key outside the prefix, of which the copy knows nothing
   */
  get(key: Key): V | undefined {
    const entry = this.#entries().get(typeof key === "string" ? key : keyBytes(key));
    if (entry !== undefined) return valueOf(entry);
    const { prefix = "" } = this.#options;
    const isInside =
      typeof key === "string" && typeof prefix === "string"
        ? key.startsWith(prefix)
        : beginsWith(keyBytes(key), keyBytes(prefix));
    if (isInside) return undefined;
    throw new RangeError("the key does not start with the live copy's prefix: pass its full name");
  }

  /** Yields `[key, value]`, in no particular order. */
  [Symbol.iterator](): IteratorObject<[Key, V], undefined> {
    return this.#entries()
      .values()
      .map((entry) => [entry.key, valueOf(entry)]);
  }

  /** Stops following the feed, and frees the memory. Closing the client does so too. */
  close(): void {
    this.#end(new KvError("copy-stale", `${this.#name} is closed`));
  }

  [Symbol.dispose](): void {
    this.close();
  }

  get #name(): string {
    return `the live copy of bucket '${this.#bucket}'`;
  }

  #entries(): Entries<V> {
    if (this.#status.state === "ended") throw this.#status.error;
    if (this.#shown === undefined) throw this.#stale("is not complete yet: await its 'ready'");
    const { entries, asOf } = this.#shown;
    const { staleMsMax } = this.#options;
    if (staleMsMax === undefined) return entries;
    const { monotonicMs, wallMs } = this.#now();
    const ageMs = Math.ceil(Math.max(monotonicMs - asOf.monotonicMs, wallMs - asOf.wallMs));
    if (ageMs <= staleMsMax) return entries;
    throw this.#stale(`was last confirmed ${ageMs} ms ago, and staleMsMax is ${staleMsMax}`);
  }

  #stale(problem: string): KvError {
    const status = this.#status;
    const cause = status.state === "retrying" ? { cause: status.error } : undefined;
    const detail = `${this.#name} ${problem} (state: ${status.state})`;
    return new KvError("copy-stale", detail, { bucket: this.#bucket }, cause);
  }

  async #run(): Promise<void> {
    const { closing, random, sleep } = this.#modules;
    const outer = linkSignals(this.#options.signal, closing);
    const { signal } = linkSignals(outer.signal, this.#ended.signal);
    try {
      for (;;) {
        await this.#follow(signal).catch((error: unknown) => {
          if (!hasCode(error, "cursor-too-old")) throw error;
        });
        this.#reporter.report({ state: "behind" });
        await sleep(RELOAD_PAUSE_MS * random(), signal);
      }
    } catch (error) {
      this.#end(error);
    } finally {
      outer.unlink();
    }
  }

  /** Loads all keys, and then follows their changes. Readers see the previous entries until the new ones are complete. */
  async #follow(signal: AbortSignal): Promise<void> {
    const { prefix, staleMsMax = Infinity, [DECODE]: decode } = this.#options;
    const entries = new Entries<V>(decode ?? ((value) => value as V));
    // No later than the request whose response is the next page.
    let askedAt = this.#now();
    const fetchPage = (request: PageRequest) => {
      askedAt = this.#now();
      const onRetry = (error: KvError): void => {
        askedAt = this.#now();
        request.onRetry(error);
      };
      const page = this.#modules.fetchPage({ ...request, onRetry }, signal);
      return page as Promise<ChangesPage<ChangedValue>>;
    };
    const waitMs = Math.min(WAIT_MS, Math.floor(staleMsMax / POLLS_MIN));
    const pages = feedPages(
      { prefix, values: true },
      { waitMs, reporter: this.#reporter },
      fetchPage,
    );
    for await (const page of pages) {
      signal.throwIfAborted();
      let changes: Iterable<LiveChange<V>> = page.changes.flatMap((it) => entries.apply(it) ?? []);
      this.#checkSize(entries);
      const before = this.#shown?.entries;
      if (before !== entries)
        changes = before && page.isCurrent ? entries.changesSince(before) : [];
      if (page.isCurrent) {
        this.#shown = { entries, asOf: askedAt };
        this.#reporter.report({ state: "current" });
        this.#ready.resolve();
      }
      for (const change of changes) if (!signal.aborted) notify(this.#options.onChange, change);
    }
  }

  #checkSize({ bytes, size }: Entries<V>): void {
    const { bytesMax = BYTES_MAX } = this.#options;
    if (bytes <= bytesMax) return;
    throw new KvError(
      "copy-too-large",
      `${this.#name} has reached ${bytes} bytes in ${size} keys, and bytesMax is ${bytesMax}: raise it, or copy a longer prefix`,
      { bucket: this.#bucket },
    );
  }

  #setStatus(status: LiveCopyStatus): void {
    if (this.#status.state === "ended" || this.#status.state === status.state) return;
    this.#status = status;
    notify(this.#options.onStatus, status);
  }

  #end(error: unknown): void {
    this.#shown = undefined;
    this.#ended.abort(error);
    this.#ready.reject(error);
    this.#setStatus({ state: "ended", error });
  }

  #now(): Moment {
    return { monotonicMs: this.#modules.now(), wallMs: Date.now() };
  }
}

function valueOf<V>({ value, error }: LiveChange<V>): V {
  if (value === undefined) throw error;
  return value;
}

/** As with an event listener, a callback's error is an uncaught exception, and does not affect the copy. */
function notify<T>(callback: ((event: T) => void) | undefined, event: T): void {
  try {
    callback?.(event);
  } catch (error) {
    nextTick(() => {
      throw error;
    });
  }
}
