/** The two clusters, and what one row of the table gets of each. */
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { Etcd3 } from "etcd3";
import { KvClient } from "../../src/client/client.ts";
import { startCluster } from "../../test/support/processes/cluster.ts";
import { KV_ENV } from "../bulk/timed-kv.ts";
import { startEtcd } from "../contenders/etcd.ts";
import { KV_FLAGS } from "../contenders/quorate.ts";
import { BUCKETS, CALL_TIMEOUT_MS, type Bucket, type BucketName } from "./bucket.ts";
import { etcdBucket } from "./etcd-bucket.ts";
import { quorateBucket } from "./quorate-bucket.ts";

/** What a row may use while it is measured. */
export interface Scope {
  /** The size of the data set. */
  readonly keys: number;
  /** The length of a round of repeated calls. */
  readonly seconds: number;
  /** For files. */
  readonly folder: string;
  /** Aborts when the row has ended, or has run out of time. */
  readonly signal: AbortSignal;
  /** Is disposed of when the row has ended. */
  readonly resources: AsyncDisposableStack;
}

export interface Store extends Scope {
  readonly pids: readonly number[];
  /** HTTP URLs. Of etcd, only the leader's. */
  readonly urls: readonly string[];
  bucket(name: BucketName): Bucket;
  /** Kills all servers, and resolves when they are ready again. */
  restart(): Promise<void>;
}

export interface Quorate extends Store {
  readonly client: KvClient;
  /** What `node` runs as `kv`. */
  readonly main: string;
}

export interface Etcd extends Store {
  readonly client: Etcd3;
}

export interface Servers<S extends Store> extends AsyncDisposable {
  /** Opens a new client, so that the calls of a failed row end with it. */
  connect(scope: Scope): S;
}

export async function startQuorateServers(main: string, nodes: number): Promise<Servers<Quorate>> {
  await using onFailure = new AsyncDisposableStack();
  const options = { nodes, main: () => main, execArgv: KV_FLAGS, nodeEnv: () => KV_ENV };
  const cluster = onFailure.use(await startCluster(options));
  const { urls } = cluster;
  await using setup = new KvClient({ endpoints: urls, timeoutMs: CALL_TIMEOUT_MS });
  for (const [name, properties] of Object.entries(BUCKETS))
    await setup.admin.putBucket(name, properties);
  onFailure.move();
  const members = Object.values(cluster.nodes);
  return {
    connect(scope) {
      const client = scope.resources.use(unbatchedClient(urls));
      const bulkClient = scope.resources.use(
        new KvClient({ endpoints: urls, timeoutMs: CALL_TIMEOUT_MS }),
      );
      return {
        ...scope,
        client,
        main,
        urls,
        pids: members.map(({ pid }) => pid),
        bucket: (name) => quorateBucket(client, name, bulkClient),
        async restart() {
          await Promise.all(members.map((node) => node.kill()));
          await cluster.recoverNodes();
        },
      };
    },
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}

/** It sends one request for each call, as etcd's client does. */
export function unbatchedClient(endpoints: readonly string[]): KvClient {
  return new KvClient({ endpoints, autoBatch: false, timeoutMs: CALL_TIMEOUT_MS });
}

export async function startEtcdServers(folder: string): Promise<Servers<Etcd>> {
  const data = join(folder, "etcd");
  await mkdir(data);
  let etcd = await startEtcd(data);
  // gRPC would send even loopback traffic to the proxy in `https_proxy`.
  process.env["no_grpc_proxy"] = new URL(etcd.url).hostname;
  return {
    connect(scope) {
      const grpcOptions = { "grpc.max_receive_message_length": -1 };
      const client = new Etcd3({ hosts: etcd.url, grpcOptions });
      scope.resources.defer(() => client.close());
      return {
        ...scope,
        client,
        urls: [etcd.url],
        pids: etcd.pids,
        bucket: (name) => etcdBucket(client, name),
        async restart() {
          await etcd.stop();
          etcd = await startEtcd(data);
        },
      };
    },
    [Symbol.asyncDispose]: () => etcd.stop(),
  };
}
