import type { Machine } from "../machine.ts";
import type { ReleaseOptions } from "./options.ts";
import type { Sample } from "./rounds.ts";

/** The contenders, as the tables name them. */
export const NAMES = {
  grpc: "etcd, gRPC",
  txn: "etcd, `Txn` of 3 keys",
  transaction: "Quorate, transaction of 3 keys",
  unbatched: "Quorate, single `strong` PUT",
  strong: "Quorate, `strong`",
  lww: "Quorate, `lww`",
  async: "Quorate, `lww`, `async`",
  tls: "Quorate, `lww`, TLS and users",
  siblings: "Quorate, `siblings`",
  feed: "Quorate, `lww`, change feed",
  strongBefore: "previous, `strong`",
  lwwBefore: "previous, `lww`",
  etcd3: "etcd, `etcd3`",
  nats: "NATS KV, `@nats-io/kv`",
  redis: "Redis, ioredis",
  bare: "bare `node:http`",
} as const;

export interface Results {
  readonly machine: Machine;
  readonly options: ReleaseOptions;
  /** The other stores, such as "etcd 3.5.30". */
  readonly versions: readonly string[];
  /** The connections with which etcd was fastest. */
  readonly etcdLayout: { readonly writes: string; readonly reads: string } | undefined;
  /** Each series has its own rounds, and is empty if its parts did not run. */
  readonly series: Readonly<Record<"concurrent" | "single" | "lone", readonly Sample[]>>;
}
