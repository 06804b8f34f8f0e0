import type { Mode } from "../../core/buckets/bucket.ts";
import { COUNTS, ELEMENTS, MergedKey } from "./merged-key.ts";
import { Session } from "./session.ts";
import type { Endpoint, SessionModules, SessionOptions } from "./session.ts";

/** The number of keys in use at a time: few enough that clients contend. */
const HOT_KEYS = 4;
/**
 * After this many operations on a key new keys are used, because a checker's work grows with the operations on one key.
 */
const OPERATIONS_A_KEY_MAX = 800;
/** Name of the set that is kept in many keys. */
export const SET = "set";
export const SIBLINGS = { blindWrites: "overwrite", siblingsMax: 32 } as const;

export interface WorkloadModules extends SessionModules {
  /** The number of operations that all clients have started so far. */
  readonly turn: () => number;
}

/** One iteration of a client. @returns whether its last request got a response. */
type Step = () => Promise<boolean>;

export interface Workload {
  readonly name: string;
  readonly doc: string;
  readonly mode: Mode;
  /** Makes a client of the workload. */
  readonly client: (options: SessionOptions, modules: WorkloadModules) => Step;
  /** How keys are read in the end, through each node at R = N. */
  readonly readBack: "registers" | "set of keys" | "elements" | "counts";
}

/** A mix of puts, deletes and gets of hot keys. */
function mix(shares: { readonly put: number; readonly delete: number }): Workload["client"] {
  return (options, modules) => {
    const session = new Session(options, modules);
    const { rng } = modules;
    return () => {
      const key = hotKey(modules);
      const drawn = rng.fraction();
      if (drawn < shares.put) return session.put(key);
      if (drawn < shares.put + shares.delete) return session.delete(key);
      return isTold(session.get(key));
    };
  };
}

/** Writes and reads one key, reads and writes another, and reads the first again, each time through a random node. */
function chain(options: SessionOptions, modules: WorkloadModules): Step {
  const session = new Session(options, modules);
  return async () => {
    const [a, b] = [hotKey(modules), hotKey(modules)];
    await session.put(a);
    await session.get(a);
    await session.get(b);
    await session.put(b);
    return isTold(session.get(a));
  };
}

/** Most writes are based on the client's preceding read of the key; some are blind. */
function informed(shares: { readonly delete: number }): Workload["client"] {
  return (options, modules) => {
    const session = new Session(options, modules);
    const { rng } = modules;
    return async () => {
      const key = hotKey(modules);
      const told = await session.get(key);
      if (told === undefined || rng.fraction() < 0.4) return told !== undefined;
      const seen = rng.fraction() < 0.1 ? undefined : told;
      const isDelete = rng.fraction() < shares.delete;
      return isDelete ? session.delete(key, seen) : session.put(key, seen);
    };
  };
}

const ALL: readonly Workload[] = [
  {
    name: "register",
    doc: "puts, gets and a few deletes of hot keys",
    mode: "lww",
    client: mix({ put: 0.45, delete: 0.05 }),
    readBack: "registers",
  },
  {
    name: "churn",
    doc: "keys are constantly deleted and rewritten",
    mode: "lww",
    client: mix({ put: 0.35, delete: 0.35 }),
    readBack: "registers",
  },
  {
    name: "sessions",
    doc: "chains of writes and reads over several keys, each through another node",
    mode: "lww",
    client: chain,
    readBack: "registers",
  },
  {
    name: "set",
    doc: "one key for each element",
    mode: "lww",
    client: (options, modules) => {
      const session = new Session({ ...options, set: SET }, modules);
      return () => session.put(`element-${session.newVersion()}`);
    },
    readBack: "set of keys",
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
    readBack: "elements",
  },
  {
    name: "counter",
    doc: "a counter in one key, by read, merge and write with its context",
    mode: "siblings",
    client: (options, modules) => {
      const counter = new MergedKey(options, modules, COUNTS);
      return () =>
        modules.rng.fraction() < 0.7 ? counter.add(hotSet(modules)) : counter.read(hotSet(modules));
    },
    readBack: "counts",
  },
  {
    name: "siblings",
    doc: "concurrent writes with the context of a read, and a few blind writes",
    mode: "siblings",
    client: informed({ delete: 0 }),
    readBack: "registers",
  },
  {
    name: "cas-register",
    doc: "writes and deletes by compare-and-set with the ETag of a read, and a few unconditional ones",
    mode: "strong",
    client: informed({ delete: 0.15 }),
    readBack: "registers",
  },
];

export const WORKLOADS: ReadonlyMap<string, Workload> = new Map(ALL.map((it) => [it.name, it]));

/** @returns the workload's bucket, created through the first node. */
export async function createBucket(
  { mode }: Workload,
  [first]: readonly Endpoint[],
  { follow, ...sizes }: Pick<SessionOptions, "n" | "r" | "w"> & { readonly follow: boolean },
): Promise<string> {
  if (first === undefined) throw new Error("there are nodes");
  const name = `jepsen-${mode}`;
  const { n, ...quorums } = sizes;
  const chosen = mode === "strong" ? {} : quorums;
  await first.client.putBucket(name, {
    mode,
    n,
    ...chosen,
    ...(mode === "siblings" && SIBLINGS),
    ...(follow && { changes: "on" }),
  });
  return name;
}

async function isTold(get: Promise<unknown>): Promise<boolean> {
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
