import type {
  Addition,
  CollectionRead,
} from "../../../../../src/test-bench/checker/collection-operation.ts";
import type {
  History,
  Operation,
  ReplicaState,
} from "../../../../../src/test-bench/checker/history.ts";

/** The defaults of an operation: key "k" in a bucket with N=3 R=W=2. */
const DEFAULTS = {
  client: 0,
  key: "k",
  timestamp: undefined,
  expiresAt: undefined,
  expired: false,
  n: 3,
  r: 2,
  w: 2,
  durability: "sync",
} as const;

type Details = Partial<Operation>;

/** An acknowledged write; without `end` one of unknown outcome. */
export function put(version: string, call: number, end?: number, details: Details = {}): Operation {
  const outcome = end === undefined ? "unknown" : "ok";
  return { ...DEFAULTS, kind: "put", version, call, end, outcome, ...details };
}

export function remove(
  version: string,
  call: number,
  end?: number,
  details: Details = {},
): Operation {
  return put(version, call, end, { kind: "delete", ...details });
}

/** A write that was proven to have had no effect. */
export function refused(version: string, call: number, end: number): Operation {
  return put(version, call, end, { outcome: "not-applied" });
}

/** A successful get. If `version` is undefined, it found nothing. */
export function get(
  version: string | undefined,
  call: number,
  end: number,
  details: Details = {},
): Operation {
  return { ...DEFAULTS, kind: "get", version, call, end, outcome: "ok", ...details };
}

/** An addition to the set or counter "s". Without `end`, its outcome is unknown. */
export function add(
  value: string | number,
  call: number,
  end?: number,
  details: Partial<Addition> = {},
): Addition {
  const outcome = end === undefined ? "unknown" : "ok";
  return { client: 0, key: "s", kind: "add", value, call, end, outcome, ...details };
}

/** A successful read of the set or counter "s". */
export function read(
  value: readonly string[] | number,
  call: number,
  end: number,
  details: Partial<CollectionRead> = {},
): CollectionRead {
  return { client: 0, key: "s", kind: "read", value, call, end, outcome: "ok", ...details };
}

export function history(
  operations: readonly Operation[],
  replicas: readonly ReplicaState[] = [],
): History {
  return { operations, replicas };
}

/** Replicas n1, n2, … of key "k", each with a version and its timestamp, or with nothing. */
export function replicasHolding(
  ...records: readonly (readonly [version: string, timestamp: number] | undefined)[]
): readonly ReplicaState[] {
  return records.map((stored, i) => ({
    node: `n${i + 1}`,
    records: new Map(
      stored === undefined
        ? []
        : [
            [
              "k",
              { version: stored[0], timestamp: stored[1], tombstone: false, digest: stored[0] },
            ],
          ],
    ),
  }));
}
