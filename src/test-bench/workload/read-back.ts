import { setTimeout as sleep } from "node:timers/promises";
import { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import type { Connection } from "./driver.ts";
import { AtomicCounter } from "./atomic-counter.ts";
import { ClientProcess, type ClientModules, type ClientOptions } from "./client-process.ts";
import { COUNTS, ELEMENTS, MergedKey } from "./merged-key.ts";
import { Session } from "./session.ts";
import { Transactor } from "./transactor.ts";
import { SET, type Workload } from "./workloads.ts";

const TIMEOUT_MS = 5_000;
const TRIES_MAX = 20;
const PAUSE_MS = 250;
const READERS = 8;

interface Modules extends Omit<ClientModules, "rng"> {
  /** Ends the reads early. What is left counts as unread. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Reads every written key through each connection, in Quorate at R = N, which makes its replicas converge. The first key
 * that cannot be read ends the reads through that connection.
 * @returns the reads that failed
 */
export async function readBack(workload: Workload, modules: Modules): Promise<readonly string[]> {
  const unread: string[] = [];
  for (const connection of modules.store.connections) {
    const keys = await readThrough(connection, workload, modules);
    unread.push(...keys.map((key) => `${key} through ${connection.node ?? "the proxy"}`));
  }
  return unread;
}

async function readThrough(
  connection: Connection,
  { readBack: how }: Workload,
  { store: { bucket }, recorder, signal }: Modules,
): Promise<readonly string[]> {
  // A read of a strong bucket always uses a majority.
  const isStrong = bucket?.mode === "strong";
  const options = { r: isStrong ? bucket.r : bucket?.n, timeoutMs: TIMEOUT_MS };
  const store = { bucket, connections: [connection] };
  const modules = { store, recorder, rng: new SeededRng("read back") };
  const all = new ClientProcess(options, modules);
  const converge = async (key: string): Promise<boolean> =>
    !isStrong || (await connection.versioned?.converge(key, all.request)) !== false;
  const keys = recorder.written.values();
  const found: string[] = [];
  const unread: string[] = [];
  const call = recorder.now();
  const reader = async (): Promise<void> => {
    const read = readerOf(how, options, modules, found);
    for (const key of keys) {
      if (unread.length > 0) return;
      const isRead = await untilDone(async () => (await converge(key)) && read(key), signal);
      if (!isRead) unread.push(key);
    }
  };
  await Promise.all(Array.from({ length: READERS }, reader));
  // A read that lacks some keys would report their elements as lost.
  if (how !== "set of keys" || unread.length > 0) return unread;
  const timed = { client: all.id, node: connection.node, call, end: recorder.now() };
  recorder.add({ ...timed, outcome: "ok", kind: "read", key: SET, value: found, sizes: all.sizes });
  return unread;
}

/** Reads one key. Resolves to whether the read succeeded. */
type Read = (key: string) => Promise<boolean>;

function readerOf(
  how: Workload["readBack"],
  options: ClientOptions,
  modules: ClientModules,
  found: string[],
): Read {
  if (how === "registers" || how === "set of keys") {
    const session = new Session({ ...options, silent: how === "set of keys" }, modules);
    return async (key) => {
      const observed = await session.get(key);
      if (observed?.version !== undefined) found.push(key);
      return observed !== undefined;
    };
  }
  if (how === "transactions") {
    const client = new Transactor(options, modules);
    return async (key) => (await client.get(key)) !== undefined;
  }
  const collection =
    how === "counters"
      ? new AtomicCounter(options, modules)
      : new MergedKey(options, modules, how === "elements" ? ELEMENTS : COUNTS);
  return (key) => collection.read(key);
}

async function untilDone(read: () => Promise<boolean>, signal?: AbortSignal): Promise<boolean> {
  for (let tries = 0; tries < TRIES_MAX && signal?.aborted !== true; tries++) {
    if (await read()) return true;
    await sleep(PAUSE_MS);
  }
  return false;
}
