import { setTimeout as sleep } from "node:timers/promises";
import type { Mode } from "../../core/buckets/bucket.ts";
import type { Store } from "./driver.ts";
import type { OperationName } from "../report/operation-counts.ts";
import { AtomicCounter } from "./atomic-counter.ts";
import type { ClientModules, ClientOptions } from "./client-process.ts";
import { LockHolder, type Lease } from "./lock-holder.ts";
import { Session } from "./session.ts";
import { bankClient, indexClient } from "./transaction-clients.ts";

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

export function mix(shares: { readonly put: number; readonly delete: number }): Workload["client"] {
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
export function informed(shares: { readonly delete: number }): Workload["client"] {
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

/** The workloads that `kv test run` shares with `test/jepsen-like`, which has more. */
export const BASE_WORKLOADS: readonly Workload[] = [
  {
    name: "register",
    doc: "puts, gets and a few deletes of hot keys",
    mode: "lww",
    essential: ["get", "put"],
    client: mix({ put: 0.45, delete: 0.05 }),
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
    name: "cas-register",
    doc: "writes and deletes by compare-and-set with the ETag of a read, and a few unconditional ones",
    mode: "strong",
    needs: ["compareAndSet"],
    essential: ["get", "compare-and-set"],
    client: informed({ delete: 0.15 }),
    readBack: "registers",
  },
  {
    name: "atomic-counter",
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
  ...TRANSACTION_WORKLOADS,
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

/** The workloads that run on any driver, under the names that `kv test run` gives them. */
export const PORTABLE_WORKLOADS: ReadonlyMap<string, Workload> = new Map(
  Object.entries({
    register: "register",
    cas: "cas-register",
    set: "set",
    counter: "atomic-counter",
    lock: "lock",
  }).flatMap(([name, source]) =>
    BASE_WORKLOADS.filter((it) => it.name === source).map((it) => [name, { ...it, name }] as const),
  ),
);

/** All workloads of `kv test run`. */
export const TEST_WORKLOADS: ReadonlyMap<string, Workload> = new Map([
  ...PORTABLE_WORKLOADS,
  ...[...TRANSACTION_WORKLOADS, ...RETRY_WORKLOADS].map((it) => [it.name, it] as const),
]);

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

export async function hasResponse(get: Promise<unknown>): Promise<boolean> {
  return (await get) !== undefined;
}

export function hotKey({ rng, turn }: WorkloadModules): string {
  const generation = Math.floor(turn() / (HOT_KEYS * OPERATIONS_A_KEY_MAX));
  return `key-${generation}-${rng.below(HOT_KEYS)}`;
}

/** Sets and counters are used one at a time. */
export function hotSet({ turn }: WorkloadModules): string {
  return `all-${Math.floor(turn() / OPERATIONS_A_KEY_MAX)}`;
}
