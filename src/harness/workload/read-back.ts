import type { CollectionOperation } from "../../checker/collection-operation.ts";
import { setTimeout as sleep } from "node:timers/promises";
import { KvError } from "../../client/client.ts";
import { SeededRng } from "../../testing/seeded-rng.ts";
import { COUNTS, ELEMENTS, MergedKey } from "./merged-key.ts";
import { Session } from "./session.ts";
import type { Endpoint, SessionOptions } from "./session.ts";
import { SET } from "./workloads.ts";
import type { Workload } from "./workloads.ts";
import type { Recorder } from "./recorder.ts";

const TIMEOUT_MS = 5_000;
const TRIES_MAX = 20;
const PAUSE_MS = 250;
const READERS = 8;

interface At {
  readonly endpoints: readonly Endpoint[];
  readonly recorder: Recorder;
}

/**
 * Reads every key at R = N through each node, which makes its replicas converge. @returns the reads
 * that failed.
 */
export async function readBack(
  { readBack: how }: Workload,
  options: SessionOptions,
  { endpoints, recorder }: At,
): Promise<readonly string[]> {
  const unread: string[] = [];
  // A read of a strong bucket always uses a majority.
  const r = options.etags === undefined ? options.n : options.r;
  const everything = { ...options, r, timeoutMs: TIMEOUT_MS };
  for (const endpoint of endpoints) {
    const modules = { endpoints: [endpoint], recorder, rng: new SeededRng("read back") };
    const keys = recorder.written.values();
    const found: string[] = [];
    const call = recorder.now();
    const reader = async (): Promise<void> => {
      const read = readerOf(how, everything, modules, found);
      for (const key of keys) {
        if (!(await untilDone(() => read(key)))) unread.push(`${key} through ${endpoint.node}`);
      }
    };
    await Promise.all(Array.from({ length: READERS }, reader));
    if (how !== "set of keys" || unread.length > 0) continue;
    const { n, r, w } = everything;
    const all: CollectionOperation = {
      client: recorder.newProcess(),
      key: SET,
      kind: "read",
      value: found,
      call,
      end: recorder.now(),
      outcome: "ok",
      node: endpoint.node,
      sizes: { n, r, w },
    };
    recorder.add(all);
  }
  return unread;
}

/** Reads one key. Resolves to whether the read succeeded. */
type Read = (key: string) => Promise<boolean>;

function readerOf(
  how: Workload["readBack"],
  options: SessionOptions,
  modules: At & { readonly rng: SeededRng },
  found: string[],
): Read {
  if (how === "elements") {
    const set = new MergedKey(options, modules, ELEMENTS);
    return (key) => set.read(key);
  }
  if (how === "counts") {
    const counter = new MergedKey(options, modules, COUNTS);
    return (key) => counter.read(key);
  }
  const silent = how === "set of keys" ? { silent: true } : {};
  const session = new Session({ ...options, ...silent }, modules);
  return async (key) => {
    if (options.etags !== undefined && !(await propose(key, options, modules))) return false;
    const told = await session.get(key);
    if (told?.version !== undefined) found.push(key);
    return told !== undefined;
  };
}

/**
 * Makes the replicas of a strong key converge. A write whose condition never holds changes nothing,
 * but sends the key's current state to every replica.
 */
async function propose(
  key: string,
  { bucket, timeoutMs }: SessionOptions,
  { endpoints: [endpoint] }: At,
): Promise<boolean> {
  try {
    await endpoint?.client.put(key, "", { bucket, timeoutMs, ifMatch: '"none"' });
    return false;
  } catch (error) {
    if (error instanceof KvError) return error.code === "condition-unmet";
    throw error;
  }
}

async function untilDone(read: () => Promise<boolean>): Promise<boolean> {
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    if (await read()) return true;
    await sleep(PAUSE_MS);
  }
  return false;
}
