// Every kind of call that has a place in the order, and what its result says about the keys.
import { hasCode, type KvClient } from "../../../../../src/client/client.ts";
import type { Operation, State } from "./history.ts";

export const BUCKET = "strong";
export const KEYS = ["k/a", "k/b"] as const;

type Effect = Pick<Operation, "kind" | "apply"> & {
  readonly key: string;
  readonly hasWritten?: boolean;
  readonly isOptional?: boolean;
};

interface Arguments {
  readonly kv: KvClient;
  readonly key: string;
  readonly other: string;
  /** A number that no other call writes. */
  readonly value: string;
  readonly limits: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined };
}

/** @param effects what the call may have done so far; it updates them when it has its result */
type Call = (given: Arguments, effects: Effect[]) => Promise<unknown>;

const bucket = BUCKET;
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

const reads = (key: string, seen: State): Effect => ({
  key,
  kind: "read",
  apply: (state) => state === seen && state,
});
const writes = (key: string, value: State): Effect => ({
  key,
  kind: "write",
  hasWritten: true,
  apply: () => value,
});
const replaces = (key: string, seen: State, value: State, kind: Effect["kind"]): Effect => ({
  key,
  kind,
  hasWritten: true,
  apply: (state) => state === seen && value,
});

const put: Call = ({ kv, key, value, limits }, effects) => {
  effects.push(writes(key, value));
  return kv.put(key, value, { bucket, ...limits });
};

const get: Call = async ({ kv, key, limits }, effects) => {
  const seen = (await kv.get(key, { bucket, ...limits })).text();
  effects.push(reads(key, seen));
  return seen ?? "absent";
};

const update =
  (kind: "update" | "function"): Call =>
  ({ kv, key, value, limits }, effects) => {
    effects.push({ key, kind, apply: () => false });
    return kv.update(
      key,
      async ([seen]) => {
        effects[0] = replaces(key, seen?.text(), value, kind);
        if (kind === "function") await pause(20);
        return value;
      },
      { bucket, ...limits },
    );
  };

const transact =
  (ms: number): Call =>
  ({ kv, key, value, limits }, effects) => {
    effects.push({ key, kind: "function", apply: () => false });
    return kv.transact(async (tx) => {
      const seen = await tx.get(key, { bucket });
      if (ms > 0) await pause(ms);
      tx.put(key, value, { bucket });
      effects[0] = replaces(key, seen.text(), value, "function");
    }, limits);
  };

export const CALLS: readonly (readonly [name: string, weight: number, call: Call])[] = [
  ["put", 10, put],
  ["get", 10, get],
  ["update", 1, update("update")],
  ["slow update", 1, update("function")],
  ["transact", 1, transact(0)],
  ["slow transact", 1, transact(20)],
  [
    "delete",
    2,
    ({ kv, key, limits }, effects) => {
      effects.push(writes(key, undefined));
      return kv.delete(key, { bucket, ...limits });
    },
  ],
  [
    "put of a Blob",
    1,
    ({ kv, key, value, limits }, effects) => {
      effects.push(writes(key, value));
      // Reading a real Blob needs the event loop, which a simulation does not run.
      const arrayBuffer = () => pause(5).then(() => new TextEncoder().encode(value).buffer);
      return kv.put(key, Object.assign(new Blob([]), { arrayBuffer }), { bucket, ...limits });
    },
  ],
  [
    "put if absent",
    1,
    async ({ kv, key, value, limits }, effects) => {
      effects.push(replaces(key, undefined, value, "write"));
      try {
        await kv.put(key, value, { bucket, ifAbsent: true, ...limits });
      } catch (error) {
        if (!hasCode(error, "condition-unmet") || error.outcome === "unknown") throw error;
        effects[0] = { key, kind: "write", apply: (state) => state !== undefined && state };
      }
    },
  ],
  [
    "touch",
    1,
    async ({ kv, key, limits }, effects) => {
      const { kind } = await kv.touch(key, { bucket, ttlSeconds: 3_600, ...limits });
      const apply = (state: State) => (state === undefined) === (kind === "absent") && state;
      effects.push({ key, kind: "write", apply });
    },
  ],
  [
    "increment",
    3,
    async ({ kv, key, limits }, effects) => {
      const next = (state: State): string => `${Number(state ?? 0) + 1}`;
      effects.push({ key, kind: "increment", apply: next });
      const value = `${(await kv.increment(key, { bucket, ...limits })).value}`;
      const apply = (state: State) => next(state) === value && value;
      effects[0] = { key, kind: "increment", hasWritten: true, apply };
    },
  ],
  [
    "batch",
    1,
    async ({ kv, key, other, value, limits }, effects) => {
      effects.push(writes(key, value));
      const [written, read] = await kv.batch(
        [
          { op: "put", bucket, key, value },
          { op: "get", bucket, key: other },
        ],
        limits,
      );
      if (written?.kind === "failed") throw written.error;
      if (read?.kind === "value" || read?.kind === "absent")
        effects.push(reads(other, read.text()));
    },
  ],
  [
    "commit",
    1,
    ({ kv, key, other, value, limits }, effects) => {
      effects.push(writes(key, value), writes(other, undefined));
      return kv.transaction().put(key, value, { bucket }).delete(other, { bucket }).commit(limits);
    },
  ],
  [
    "getAtomically",
    1,
    async ({ kv, limits }, effects) => {
      const entries = await kv.getAtomically(KEYS, { bucket, ...limits });
      effects.push(...KEYS.map((key, at) => reads(key, entries[at]?.text())));
    },
  ],
  [
    "deletePrefix",
    1,
    ({ kv, limits }, effects) => {
      // It may delete a key a second time, if another client writes that meanwhile.
      for (const key of KEYS) {
        const removes = { ...writes(key, undefined), hasWritten: false };
        effects.push(removes, { ...removes, isOptional: true });
      }
      return kv.deletePrefix("k/", { bucket, ...limits });
    },
  ],
];
