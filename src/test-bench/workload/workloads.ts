import { setTimeout as sleep } from "node:timers/promises";
import type { Mode } from "../../core/buckets/bucket.ts";
import type { Store } from "./driver.ts";
import type { OperationName } from "../report/operation-counts.ts";
import { AtomicCounter } from "./atomic-counter.ts";
import type { ClientModules, ClientOptions } from "./client-process.ts";
import { LockHolder, type Lease } from "./lock-holder.ts";
import { COUNTS, ELEMENTS, MergedKey } from "./merged-key.ts";
import { Session } from "./session.ts";
import { bankClient, indexClient } from "./transaction-clients.ts";
import { WORKLOAD_ALIASES } from "./workload-names.ts";

/** The number of keys in use at a time: few enough that clients contend. */
const HOT_KEYS = 4;
/**
 * After this many operations on a key new keys are used, because a checker's work grows with the operations on one key.
 */
const OPERATIONS_A_KEY_MAX = 800;
/** Name of the set that is kept in many keys. */
export const SET = "set";
const HOLD_MS_MAX = 30;
/** The share of the leases on the first hot key that are left to expire. The other keys stay busy meanwhile. */
const ABANDONED_SHARE = 0.05;
/** No lease on this lock is released, so that even the shortest run tests expiry. */
const EXPIRING_LOCK = HOT_KEYS;
/** How often a former holder that finds the lock held repeats its release. */
const REPEATED_RELEASE_SHARE = 0.1;

/** The operations that one client of `bursts` may start together, and have in flight. */
const BURST_MAX = 3;
const BURST_SESSIONS = 16;
const BURST_PAUSE_MS = 50;
const BURST_KEYS = 2;
/** With ten clients, a key is in use for longer than a pause lasts. */
const BURSTS_A_KEY = 1_500;

export interface WorkloadModules extends ClientModules {
  /** The number of operations that all clients have started so far. */
  readonly turn: () => number;
  /** Lets an operation outlast its step. The run waits for it at its end. */
  readonly detach: (operation: Promise<void>) => void;
}

/** One iteration of a client. @returns whether its last request got a response. */
export type Step = () => Promise<boolean>;

export interface Workload {
  readonly name: string;
  readonly doc: string;
  /** The mode of its bucket, in Quorate. */
  readonly mode: Mode;
  /** The optional methods of a connection that it calls. */
  readonly needs?: readonly ("compareAndSet" | "increment" | "acquire" | "release")[];
  /** In `kv test run`: the operations that must succeed for its checkers to have evidence. */
  readonly essential?: readonly OperationName[];
  /** Its requests go through a `KvClient` with default settings, which retries, fails over and batches. Quorate only. */
  readonly retries?: true;
  readonly client: (options: ClientOptions, modules: WorkloadModules) => Step;
  /** How keys are read in the end, through each node at R = N. */
  readonly readBack:
    | "registers"
    | "set of keys"
    | "elements"
    | "counts"
    | "counters"
    | "transactions";
}

function mix(shares: { readonly put: number; readonly delete: number }): Workload["client"] {
  return (options, modules) => {
    const session = new Session(options, modules);
    const { rng } = modules;
    return () => {
      const key = hotKey(modules);
      const choice = rng.fraction();
      if (choice < shares.put) return session.put(key);
      if (choice < shares.put + shares.delete && canDelete(modules)) return session.delete(key);
      return hasResponse(session.get(key));
    };
  };
}

/** Most writes are based on the client's preceding read of the key; some are blind. */
function informed(shares: { readonly delete: number }): Workload["client"] {
  return (options, modules) => {
    const session = new Session(options, modules);
    const { rng } = modules;
    return async () => {
      const key = hotKey(modules);
      const observed = await session.get(key);
      if (observed === undefined || rng.fraction() < 0.4) return observed !== undefined;
      const seen = rng.fraction() < 0.1 ? undefined : observed;
      const isDelete = rng.fraction() < shares.delete && canDelete(modules);
      return isDelete ? session.delete(key, seen) : session.put(key, seen);
    };
  };
}

/**
 * A few concurrent operations, which the client sends singly or in batches. The next ones do not wait for those that a
 * paused node holds up, so the keys stay busy until the node resumes and runs the abandoned attempts.
 */
function bursts(options: ClientOptions, modules: WorkloadModules): Step {
  const { rng, turn } = modules;
  const idle = Array.from({ length: BURST_SESSIONS }, () => new Session(options, modules));
  const perform = async (session: Session): Promise<void> => {
    const key = `key-${Math.floor(turn() / BURSTS_A_KEY)}-${rng.below(BURST_KEYS)}`;
    const choice = rng.fraction();
    await (choice < 0.4 ? session.put(key) : choice < 0.5 ? session.delete(key) : session.get(key));
    idle.push(session);
  };
  return async () => {
    for (const session of idle.splice(0, 1 + rng.below(BURST_MAX)))
      modules.detach(perform(session));
    await sleep(BURST_PAUSE_MS);
    return true;
  };
}

/** Writes and reads one key, reads and writes another, and reads the first again, each time through a random node. */
function chain(options: ClientOptions, modules: WorkloadModules): Step {
  const session = new Session(options, modules);
  return async () => {
    const [a, b] = [hotKey(modules), hotKey(modules)];
    await session.put(a);
    await session.get(a);
    await session.get(b);
    await session.put(b);
    return hasResponse(session.get(a));
  };
}

function increments(options: ClientOptions, modules: WorkloadModules): Step {
  const counter = new AtomicCounter(options, modules);
  return () =>
    modules.rng.fraction() < 0.7 ? counter.add(hotSet(modules)) : counter.read(hotSet(modules));
}

function locking(options: ClientOptions, modules: WorkloadModules): Step {
  const holder = new LockHolder(options, modules);
  const { rng } = modules;
  const released = new Map<number, Lease>();
  return async () => {
    // Locks keep their keys, so that tokens are compared over the entire run.
    const nth = rng.below(HOT_KEYS + 1);
    const lease = await holder.acquire(`lock-${nth}`);
    if (lease === "failed") return false;
    if (lease === "held") {
      const former = released.get(nth);
      if (former && rng.fraction() < REPEATED_RELEASE_SHARE) await holder.releaseAgain(former);
      return true;
    }
    if (nth === EXPIRING_LOCK || (nth === 0 && rng.fraction() < ABANDONED_SHARE)) return true;
    await sleep(rng.fraction() * HOLD_MS_MAX);
    const isReleased = await holder.release(lease);
    if (isReleased) released.set(nth, lease);
    return isReleased;
  };
}

const TRANSACTION_WORKLOADS = [
  {
    name: "bank",
    doc: "transfers between accounts, and reads of all balances",
    client: bankClient,
  },
  {
    name: "unique-index",
    doc: "values with a unique index, and reads of both",
    client: indexClient,
  },
].map((it): Workload => ({
  ...it,
  mode: "strong",
  essential: ["transaction", "atomic-read", "single-read", "single-write"],
  readBack: "transactions",
}));

const OF_ANY_STORE: readonly Workload[] = [
  {
    name: "register",
    doc: "puts, gets and a few deletes of hot keys",
    mode: "lww",
    essential: ["get", "put"],
    client: mix({ put: 0.45, delete: 0.05 }),
    readBack: "registers",
  },
  {
    name: "cas",
    doc: "writes and deletes by compare-and-set with the ETag of a read, and a few unconditional ones",
    mode: "strong",
    needs: ["compareAndSet"],
    essential: ["get", "compare-and-set"],
    client: informed({ delete: 0.15 }),
    readBack: "registers",
  },
  {
    name: "set",
    doc: "one key for each element",
    mode: "lww",
    essential: ["add"],
    client: (options, modules) => {
      const session = new Session({ ...options, set: SET }, modules);
      return () => session.put(`element-${session.newVersion()}`);
    },
    readBack: "set of keys",
  },
  {
    name: "counter",
    doc: "atomic increments and reads of a counter",
    mode: "strong",
    needs: ["increment"],
    essential: ["add", "read"],
    client: increments,
    readBack: "counters",
  },
  {
    name: "lock",
    doc: "locks with leases and fencing tokens, a few of which are left to expire",
    mode: "strong",
    needs: ["acquire", "release"],
    essential: ["acquire", "release"],
    client: locking,
    // It reports no key as written: a lease expires, so there is nothing to read back.
    readBack: "registers",
  },
];

const QUORATE_WORKLOADS: readonly Workload[] = [
  {
    name: "churn",
    doc: "keys are constantly deleted and rewritten",
    mode: "lww",
    client: mix({ put: 0.35, delete: 0.35 }),
    essential: ["get", "put"],
    readBack: "registers",
  },
  {
    name: "sessions",
    doc: "chains of writes and reads over several keys, each through another node",
    mode: "lww",
    client: chain,
    essential: ["get", "put"],
    readBack: "registers",
  },
  {
    name: "set-in-a-key",
    doc: "a set in one key, by read, merge and write with its context",
    mode: "siblings",
    client: (options, modules) => {
      const set = new MergedKey(options, modules, ELEMENTS);
      return () =>
        modules.rng.fraction() < 0.7 ? set.add(hotSet(modules)) : set.read(hotSet(modules));
    },
    essential: ["add", "read"],
    readBack: "elements",
  },
  {
    name: "counter-in-a-key",
    doc: "a counter in one key, by read, merge and write with its context",
    mode: "siblings",
    client: (options, modules) => {
      const counter = new MergedKey(options, modules, COUNTS);
      return () =>
        modules.rng.fraction() < 0.7 ? counter.add(hotSet(modules)) : counter.read(hotSet(modules));
    },
    essential: ["add", "read"],
    readBack: "counts",
  },
  {
    name: "siblings",
    doc: "concurrent writes with the context of a read, and a few blind writes",
    mode: "siblings",
    client: informed({ delete: 0 }),
    essential: ["get", "put"],
    readBack: "registers",
  },
];

const RETRY_WORKLOADS = (["strong", "lww", "siblings"] as const).map((mode): Workload => ({
  name: `retry-${mode}`,
  doc: "puts, gets and deletes of two hot keys, through the default client with its retries",
  mode,
  retries: true,
  essential: ["get", "put"],
  client: bursts,
  readBack: "registers",
}));

/** The workloads that run on any driver. */
export const PORTABLE_WORKLOADS: ReadonlyMap<string, Workload> = new Map(
  OF_ANY_STORE.map((it) => [it.name, it]),
);

/** All workloads, of `kv test run` and of `npm run jepsen`. */
export const WORKLOADS: ReadonlyMap<string, Workload> = new Map(
  [...OF_ANY_STORE, ...TRANSACTION_WORKLOADS, ...RETRY_WORKLOADS, ...QUORATE_WORKLOADS].map(
    (it) => [it.name, it],
  ),
);

/** Accepts the other names in `WORKLOAD_ALIASES` too. */
export function workloadNamed(name: string): Workload | undefined {
  return WORKLOADS.get(WORKLOAD_ALIASES.get(name) ?? name);
}

/** @throws if a connection lacks a method that the workload calls */
export function requireSupport(
  { name, needs = [] }: Workload,
  { connections }: Pick<Store, "connections">,
): void {
  if (connections.length === 0) throw new Error("the driver opened no connections");
  const missing = (["get", "put", ...needs] as const).filter((method) =>
    connections.some((it) => it.versioned === undefined && typeof it[method] !== "function"),
  );
  if (missing.length === 0) return;
  throw new Error(
    `the workload ${name} needs ${missing.join(" and ")}, which the driver's connections lack`,
  );
}

/** Only Quorate's reads say which delete they found, and the checkers need that. */
function canDelete({ store }: WorkloadModules): boolean {
  return store.bucket !== undefined;
}

async function hasResponse(get: Promise<unknown>): Promise<boolean> {
  return (await get) !== undefined;
}

function hotKey({ rng, turn }: WorkloadModules): string {
  const generation = Math.floor(turn() / (HOT_KEYS * OPERATIONS_A_KEY_MAX));
  return `key-${generation}-${rng.below(HOT_KEYS)}`;
}

/** Sets and counters are used one at a time. */
function hotSet({ turn }: WorkloadModules): string {
  return `all-${Math.floor(turn() / OPERATIONS_A_KEY_MAX)}`;
}
