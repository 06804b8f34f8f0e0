import { DEFAULT_BUCKET } from "../../../../core/buckets/bucket.ts";
import { utf8 } from "../../../../core/encoding/bytes.ts";
import type { Condition } from "../../../../core/version/strong/condition.ts";
import type { ReadResult, WriteResult } from "../../../../ports/operations.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { KEY, valuesOf } from "../cluster/stored-values.ts";
import type { PlayingMachine } from "../cluster/playing-machine.ts";
import { call, TIMEOUT_MS } from "./call.ts";

/** The read and write quorums that clients request. */
export interface Sizes {
  readonly r: number;
  readonly w: number;
}

export interface Caller {
  readonly cluster: Cluster;
  readonly client: string;
  readonly machine: PlayingMachine;
  readonly sizes: Sizes;
}

/** The causal context or condition of a write. */
export interface Basis {
  readonly context?: string | undefined;
  readonly condition?: Condition | undefined;
}

const TARGET = { bucket: DEFAULT_BUCKET, key: KEY, timeoutMs: TIMEOUT_MS } as const;

/** @throws KvError */
export function get({ cluster, client, machine, sizes }: Caller): Promise<ReadResult> {
  const r = cluster.settings.mode === "strong" ? undefined : sizes.r;
  return call(cluster, {
    client,
    machine,
    summary: { kind: "asks" },
    perform: (operations) => operations.read({ ...TARGET, r }),
    response: (result) => ({ kind: "returns", values: shown(result) }),
  });
}

/** @throws KvError */
export function put(
  { cluster, client, machine, sizes }: Caller,
  value: string,
  { context, condition }: Basis,
): Promise<WriteResult> {
  const { mode } = cluster.settings;
  const content = { value: utf8(value), contentType: undefined, contentEncoding: undefined };
  const request = {
    ...TARGET,
    content,
    w: mode === "strong" ? undefined : sizes.w,
    durability: undefined,
    ttlSeconds: undefined,
    writeId: undefined,
    attempt: 1,
    context,
    condition,
  };
  return call(cluster, {
    client,
    machine,
    summary: { kind: "brings", values: [value] },
    perform: (operations) => operations.write(request),
    response: () => ({ kind: "agrees" }),
  });
}

/** The values that a read returned: several if there are siblings. */
export function shown({ siblings, version }: ReadResult): readonly string[] {
  return valuesOf(siblings.length > 0 ? siblings : version === undefined ? [] : [version]);
}
