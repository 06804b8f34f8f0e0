import type { Machine } from "../machine.ts";
import type { ReleaseOptions } from "./options.ts";
import type { Sample } from "./rounds.ts";

/** The contenders, as the tables name them. */
export const NAMES = {
  grpc: "etcd, gRPC",
  gateway: "etcd, JSON gateway",
  txn: "etcd, `Txn` of 3 keys",
  transaction: "Quorate, transaction of 3 keys",
  unbatched: "Quorate, single `strong` PUT",
  strong: "Quorate, `strong`",
  lww: "Quorate, `lww`",
  async: "Quorate, `lww`, `async`",
  siblings: "Quorate, `siblings`",
  feed: "Quorate, `lww`, change feed",
  strongBefore: "previous, `strong`",
  lwwBefore: "previous, `lww`",
  etcd3: "etcd, `etcd3`",
  nats: "NATS KV, `@nats-io/kv`",
  redis: "Redis, ioredis",
  bare: "bare `node:http`",
} as const;

/** Each series has its own rounds, and is absent if its part did not run. */
export type Series = Readonly<
  Partial<
    Record<
      | "tlsProxied"
      | "tlsSingle"
      | "tlsBatched"
      | "tlsLone"
      | "tlsTransactions"
      | "concurrent"
      | "single"
      | "batched"
      | "lone",
      readonly Sample[]
    >
  >
>;

export interface Results {
  readonly machine: Machine;
  readonly options: ReleaseOptions;
  /** The other stores, such as "etcd 3.5.30". */
  readonly versions: readonly string[];
  readonly series: Series;
}
