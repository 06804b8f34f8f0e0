import type * as undici from "undici";
import { unresolvedText, type HostLookups } from "../../core/host-lookups.ts";
import type { ClientCredentials } from "../options.ts";
import { areTimersFake, now } from "../timer.ts";
import { Connection, type ConnectionOptions } from "./connection.ts";
import { simulatedConnector } from "./simulated-connector.ts";
import { buildConnector } from "./undici.ts";

const CONNECT_TIMEOUT_MS = 2_000;
/** TCP keepalives keep a quiet connection in a NAT's table, and end a long poll whose connection was forgotten. */
const KEEPALIVE_MS = 10_000;
/** After this long, a new connection uses the host's previous addresses. A probe must not mistake DNS for silence. */
const LOOKUP_PATIENCE_MS = { call: 200, background: 20 };

interface PoolOptions extends Omit<ConnectionOptions, "isSingleUse"> {
  readonly connectionsMax: number;
  readonly tls: Omit<ClientCredentials, "token">;
}

interface PoolModules {
  readonly lookups: HostLookups;
  /** Called when a connection that used to work has left a request without a response for this long. */
  readonly onBroken: (waitedMs: number) => void;
  /** Called when a request must wait, because all connections are in use. */
  readonly onFull?: (() => void) | undefined;
}

/** A request that needs a connection. It must pass that to {@link Pool.release} or {@link Pool.discard}. */
export interface Borrower {
  use(connection: Connection): void;
  fail(cause: Error): void;
}

/** Connections to one endpoint. undici's pool can neither close only its idle connections nor end a connect. */
export class Pool {
  readonly isBackground: boolean;
  readonly onBroken: PoolModules["onBroken"];
  readonly #options: PoolOptions;
  readonly #lookups: HostLookups;
  readonly #onFull: PoolModules["onFull"];
  readonly #connector: undici.buildConnector.connector;
  readonly #all = new Set<Connection>();
  /** The most recently used comes last. */
  #idle: Connection[] = [];
  /** Each leaves at its timeout. */
  readonly #waiting = new Set<Borrower>();
  #onClosed: (() => void) | undefined;

  constructor(options: PoolOptions, { lookups, onBroken, onFull }: PoolModules) {
    this.#onFull = onFull;
    this.isBackground = options.isBackground;
    this.onBroken = onBroken;
    this.#options = options;
    this.#lookups = lookups;
    this.#connector = this.#connectorWith(CONNECT_TIMEOUT_MS);
  }

  get isConnected(): boolean {
    return [...this.#all].some(({ isConnected }) => isConnected);
  }

  /** Whether the next request needs no new connection. */
  get hasIdle(): boolean {
    return this.#idle.at(-1)?.isConnected === true;
  }

  acquire(borrower: Borrower): void {
    if (this.#onClosed !== undefined) borrower.fail(new Error("the client is closed"));
    else if (this.#hasCapacity()) this.#lend(borrower);
    else {
      this.#waiting.add(borrower);
      this.#onFull?.();
    }
  }

  stopWaiting(borrower: Borrower): void {
    this.#waiting.delete(borrower);
  }

  release(connection: Connection): void {
    if (connection.isSingleUse || this.#onClosed !== undefined) return this.discard(connection);
    connection.usedAt = now();
    this.#idle.push(connection);
    this.#serveWaiting();
  }

  discard(connection: Connection): void {
    // undici must not be destroyed from within its own callback.
    void Promise.resolve().then(() => {
      this.#all.delete(connection);
      void connection.destroy();
      this.#serveWaiting();
      if (this.#all.size === 0) this.#onClosed?.();
    });
  }

  /** Whether a connection that was open at one time has had a response after another. */
  hasSurvivor({ openAt, usedAfter }: Record<"openAt" | "usedAfter", number>): boolean {
    return [...this.#all].some(
      ({ openedAt, usedAt = -Infinity }) => openedAt < openAt && usedAt > usedAfter,
    );
  }

  /** Closes the connections that have been idle for at least this long. */
  closeIdle(idleMs: number): void {
    const limit = now() - idleMs;
    const isOld = ({ usedAt = limit }: Connection): boolean => usedAt <= limit;
    for (const connection of this.#idle.filter(isOld)) this.discard(connection);
    this.#idle = this.#idle.filter((connection) => !isOld(connection));
  }

  /** Names DNS if that is why a request could not be sent. */
  explain(cause: Error): Error {
    const { hostname } = new URL(this.#options.url);
    if (!this.#lookups.isUnresolved(hostname)) return cause;
    return new Error(unresolvedText(hostname), { cause });
  }

  /** Lets the requests in flight finish. */
  close(onClosed: () => void): void {
    this.#onClosed = onClosed;
    for (const connection of this.#idle.splice(0)) this.discard(connection);
    if (this.#all.size === 0) onClosed();
  }

  async destroy(): Promise<void> {
    this.#onClosed ??= () => {};
    for (const borrower of this.#waiting) borrower.fail(new Error("the client is closed"));
    this.#waiting.clear();
    const destroyed = Promise.all([...this.#all].map((connection) => connection.destroy()));
    // undici destroys the sockets at once, but reports it through `queueMicrotask`.
    if (!areTimersFake()) await destroyed;
  }

  #hasCapacity(): boolean {
    const max = this.#options.connectionsMax || Infinity;
    return this.#idle.length > 0 || this.#all.size < max;
  }

  #serveWaiting(): void {
    for (const borrower of this.#waiting) {
      if (!this.#hasCapacity()) return;
      this.#waiting.delete(borrower);
      this.#lend(borrower);
    }
  }

  /**
   * undici reuses a connection only after a global `setImmediate`, so under the fake timers of an application's tests
   * each request gets a connection of its own. Its connect timeout would be a fake timer too.
   */
  #lend(borrower: Borrower): void {
    const isSingleUse = areTimersFake();
    let connection = isSingleUse ? undefined : this.#idle.pop();
    if (connection === undefined) {
      const connector = isSingleUse ? this.#connectorWith(0) : this.#connector;
      try {
        connection = new Connection({ ...this.#options, isSingleUse }, connector);
      } catch (error) {
        return borrower.fail(error as Error);
      }
      this.#all.add(connection);
    }
    borrower.use(connection);
  }

  #connectorWith(timeout: number): undici.buildConnector.connector {
    const simulated = simulatedConnector();
    if (simulated !== undefined) return simulated;
    return buildConnector({
      ...this.#options.tls,
      // A connection carries one request at a time, so that closing it cancels only that one.
      allowH2: false,
      timeout,
      keepAliveInitialDelay: KEEPALIVE_MS,
      lookup: this.#lookups.lookup(LOOKUP_PATIENCE_MS[this.isBackground ? "background" : "call"]),
    });
  }
}
