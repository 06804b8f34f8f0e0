import { hasCode, KvError, type Conflict, type Found, type TouchResult } from "../client.ts";
import {
  checkTtlOption,
  KeySpace,
  clampedTtlSeconds,
  type AdapterOptions,
  type KeyRequests,
} from "./key-space.ts";
import type { AdapterKind } from "./ownership.ts";
import { JSON_TYPE } from "../calls/content.ts";
import { etagOf } from "../responses/reading.ts";

const TTL_SECONDS = 86_400;
/** express-session derives a cookie's lifetime from the clock, so an unchanged one drifts by a few milliseconds. */
const LIFETIME_DRIFT_MS_MAX = 1_000;
/** How often a new lifetime is stored again, if other processes keep writing the session. */
const LIFETIME_ROUNDS_MAX = 10;

const SESSIONS: AdapterKind = {
  name: "express-session",
  hasType: (contentType) => contentType === JSON_TYPE,
  hasShape: ({ cookie }) => "originalMaxAge" in Object(cookie),
};

export interface SessionStoreOptions extends AdapterOptions {
  /** How long an idle session lasts if its cookie has no expiry. Default: one day. */
  readonly ttlSeconds?: number | undefined;
}

/** The part of a session that the store reads. `expires` is a string once the session has been stored as JSON. */
export interface StoredSession {
  readonly cookie: {
    expires?: Date | string | null | undefined;
    readonly originalMaxAge?: number | null | undefined;
  };
}

/** The base class of express-session's stores. */
interface BaseStore {
  /** Turns stored data into `request.session`. */
  createSession(request: object, data: StoredSession): object;
}

/** The session type of a store class, including the fields that the application has declared. */
type DataOf<Store extends BaseStore> = Parameters<Store["createSession"]>[1];

type Callback<Result = void> = (error: unknown, result?: Result) => void;

export interface SessionMethods<Data> {
  get(id: string, callback: Callback<Data | null>): void;
  set(id: string, session: Data, callback?: Callback): void;
  touch(id: string, session: Data, callback?: Callback): void;
  destroy(id: string, callback?: Callback): void;
  all(callback: Callback<Record<string, Data>>): void;
  length(callback: Callback<number>): void;
  clear(callback?: Callback): void;
  /** Closes the client if the store has created it. */
  close(): Promise<void>;
}

/**
 * Creates a store for express-session in a `strong` bucket:
 * `session({ store: createSessionStore(session, { client, bucket }) })`.
 * @param expressSession the module, whose `Store` every store must extend. This package does not depend on it.
 */
export function createSessionStore<Store extends BaseStore>(
  expressSession: { readonly Store: abstract new () => Store },
  options: SessionStoreOptions,
): SessionMethods<DataOf<Store>> & Store {
  if (typeof expressSession?.Store !== "function") {
    throw new TypeError("the first argument must be the module express-session");
  }
  const sessions = new Sessions(options);
  // `Store` is abstract only in its type declarations.
  const store = new (expressSession.Store as new () => Store)();
  const createSession = store.createSession.bind(store);
  const methods: SessionMethods<DataOf<Store>> & BaseStore = {
    get: (id, callback) => report(sessions.load(id), callback),
    set: (id, session, callback) => report(sessions.save(id, session), callback),
    touch: (id, session, callback) => report(sessions.touch(id, session), callback),
    destroy: (id, callback) => report(sessions.destroy(id), callback),
    all: (callback) => report(sessions.all(), callback),
    length: (callback) => report(sessions.keys.count(), callback),
    clear: (callback) => report(sessions.keys.clear(), callback),
    close: () => sessions.keys.close(),
    createSession: (request, data) => sessions.copied(data, createSession(request, data)),
  };
  return Object.assign(store, methods);
}

/** The stored version from which a session object came. */
interface Origin {
  readonly id: string;
  readonly etag: string | undefined;
  readonly lifetimeMs: number;
}

class Sessions {
  readonly keys: KeySpace;
  readonly #ttlSeconds: number;
  readonly #origins = new WeakMap<object, Origin>();

  constructor(options: SessionStoreOptions) {
    this.keys = new KeySpace(SESSIONS, options, ["ttlSeconds"]);
    checkTtlOption(options.ttlSeconds);
    this.#ttlSeconds = clampedTtlSeconds((options.ttlSeconds ?? TTL_SECONDS) * 1000);
  }

  async load(id: string): Promise<StoredSession | null> {
    const stored = await this.keys.get(id);
    if (stored.kind === "absent") return null;
    const session = sessionOf(stored);
    this.#origins.set(session, { id, etag: stored.etag, lifetimeMs: lifetimeOf(session) });
    return session;
  }

  /** express-session gives the request a copy of what `load` returned. */
  copied(original: object, copy: object): object {
    const origin = this.#origins.get(original);
    if (origin !== undefined) this.#origins.set(copy, origin);
    return copy;
  }

  /** Saves a session that has been stored before only if it still exists, so that a slow request cannot undo a logout. */
  async save(id: string, session: StoredSession): Promise<void> {
    // The request may go on changing the session while this call waits.
    const [json, lifetimeMs] = [JSON.stringify(session), lifetimeOf(session)];
    const options = { contentType: JSON_TYPE, ttlSeconds: this.#ttlSecondsLeft(session) };
    await this.keys.write(id, async (requests) => {
      const condition = this.#originOf(id, session) && { ifMatch: "*" };
      try {
        const { etag } = await requests.put(json, { ...options, ...condition });
        this.#origins.set(session, { id, etag, lifetimeMs });
      } catch (error) {
        // A delayed attempt would overwrite a later session with this id.
        if (!hasCode(error, "condition-unmet") || error.outcome === "unknown") throw error;
      }
    });
  }

  /** Renews the TTL without sending the session. Does nothing if the session has ended. */
  async touch(id: string, session: StoredSession): Promise<void> {
    const ttlSeconds = this.#ttlSecondsLeft(session);
    const lifetimeMs = lifetimeOf(session);
    // express-session does not count a change of the cookie alone as a change of the session.
    if (
      Math.abs(lifetimeMs - (this.#originOf(id, session)?.lifetimeMs ?? lifetimeMs)) >
      LIFETIME_DRIFT_MS_MAX
    ) {
      const cookie: unknown = JSON.parse(JSON.stringify(session.cookie));
      return this.keys.write(id, (requests) => storeCookie(requests, cookie, ttlSeconds));
    }
    await this.keys.overwrite(id, async (requests) => {
      const etag = this.#originOf(id, session)?.etag;
      const result = await ifConditionMet(requests.touch(ttlSeconds, etag));
      if (result === undefined) return this.#renewCurrent(requests);
      if (result.kind === "absent" && result.outcome === "unknown") throw delayedTouch(result);
    });
  }

  async destroy(id: string): Promise<void> {
    await this.keys.delete(id);
  }

  async all(): Promise<Record<string, StoredSession>> {
    const entries = await this.keys.entries();
    return Object.fromEntries(entries.map(([id, stored]) => [id, sessionOf(stored)]));
  }

  /** Another request has written since this one began, and may have changed the cookie's lifetime ("remember me"). */
  async #renewCurrent(requests: KeyRequests): Promise<void> {
    const stored = await requests.get();
    if (stored.kind === "absent") return;
    const lifetimeMs = sessionOf(stored).cookie.originalMaxAge;
    const ttlSeconds = lifetimeMs ? clampedTtlSeconds(lifetimeMs) : this.#ttlSeconds;
    // If this condition fails too, another process has just renewed or ended the session.
    await ifConditionMet(requests.touch(ttlSeconds, stored.etag));
  }

  #originOf(id: string, session: object): Origin | undefined {
    const origin = this.#origins.get(session);
    return origin?.id === id ? origin : undefined;
  }

  #ttlSecondsLeft({ cookie: { expires } }: StoredSession): number {
    return expires ? clampedTtlSeconds(new Date(expires).getTime() - Date.now()) : this.#ttlSeconds;
  }
}

/** 0 for a cookie that ends with the browser's session. */
function lifetimeOf({ cookie }: StoredSession): number {
  return cookie?.originalMaxAge ?? 0;
}

/** Replaces only the cookie, so that it undoes neither a logout nor another request's change. */
async function storeCookie(
  requests: KeyRequests,
  cookie: unknown,
  ttlSeconds: number,
): Promise<void> {
  for (let round = 1; ; round++) {
    const stored = await requests.get();
    if (stored.kind === "absent") return;
    const json = JSON.stringify({ ...stored.json<object>(), cookie });
    try {
      await requests.put(json, { contentType: JSON_TYPE, ttlSeconds, ifMatch: etagOf(stored) });
      return;
    } catch (error) {
      if (!hasCode(error, "condition-unmet") || round === LIFETIME_ROUNDS_MAX) throw error;
    }
  }
}

function sessionOf(stored: Found | Conflict): StoredSession {
  const session = stored.json<StoredSession>();
  // A touch renews the key, but not the date in its value.
  if (stored.kind === "value" && session.cookie?.expires) session.cookie.expires = stored.expiresAt;
  return session;
}

function delayedTouch({ writeId }: { readonly writeId?: string }): KvError {
  const detail =
    "the session has ended, but an earlier attempt may still renew a later one with its id";
  return new KvError("key-not-found", detail, {
    outcome: "unknown",
    ...(writeId !== undefined && { writeId }),
  });
}

/** @returns undefined if the key no longer has the touch's ETag. It never will again, so no delayed attempt applies. */
async function ifConditionMet(touch: Promise<TouchResult>): Promise<TouchResult | undefined> {
  try {
    return await touch;
  } catch (error) {
    if (hasCode(error, "condition-unmet")) return undefined;
    throw error;
  }
}

/** Without a callback, a failure becomes an unhandled rejection rather than going unnoticed. */
function report<Result>(work: Promise<Result>, callback: Callback<Result> | undefined): void {
  void work.catch(throwWithoutId).then((result) => callback?.(null, result), callback);
}

/** Express logs a store's errors, and a session id is a credential. A shared client may have `keysInErrors`. */
function throwWithoutId(error: unknown): never {
  // Not `instanceof KvError`: the client may come from the other of the two packages.
  if (error instanceof Error && error.name === "KvError") {
    const hide = (text = ""): string => text.replace(/key '.*' in bucket/, "a key in bucket");
    const { key: _, ...data } = (error as KvError).data;
    Object.assign(error, { data, message: hide(error.message), stack: hide(error.stack) });
  }
  throw error;
}
