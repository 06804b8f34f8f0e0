/** Each store's usual Node client. A process imports only the library that it measures. */
import { pathToFileURL } from "node:url";
import type * as Quorate from "../../src/client/client.ts";
import { VALUE_BYTES, valueOf, type Store } from "./store.ts";
import { keyName, keySetOf } from "../load/keys.ts";

interface QuorateConnection {
  readonly library: "KvClient";
  /** The path of the client's build. */
  readonly module: string;
  readonly options: Quorate.ClientOptions;
  readonly bucket: string;
  /** A `transaction` writes the next three keys of the set instead, so that concurrent ones share none. */
  readonly write?: "put" | "transaction";
}

export type Connection =
  | QuorateConnection
  | { readonly library: "etcd3"; readonly url: string; readonly ca?: string | undefined }
  | { readonly library: "nats"; readonly port: number; readonly bucket: string }
  | { readonly library: "ioredis"; readonly port: number };

export function openStore(connection: Connection): Promise<Store> {
  if (connection.library === "KvClient") return openQuorate(connection);
  if (connection.library === "etcd3") return openEtcd(connection.url, connection.ca);
  if (connection.library === "nats") return openNats(connection.port, connection.bucket);
  return openRedis(connection.port);
}

async function openQuorate({ module, options, bucket, write }: QuorateConnection): Promise<Store> {
  const { KvClient } = (await import(pathToFileURL(module).href)) as typeof Quorate;
  const client = new KvClient(options);
  const inBucket = { bucket };
  const keySet = keySetOf(VALUE_BYTES);
  let written = 0;
  return {
    async get(key) {
      const reading = await client.get(key, inBucket);
      return reading.kind === "value" ? reading.text() : undefined;
    },
    put(key, value) {
      if (write !== "transaction") return client.put(key, value, inBucket);
      const transaction = client.transaction();
      for (let left = 3; left > 0; left--) {
        const next = keyName(keySet, written++ % keySet.count);
        transaction.put(next, valueOf(next), inBucket);
      }
      return transaction.commit();
    },
    close: () => client.close(),
  };
}

async function openEtcd(url: string, ca: string | undefined): Promise<Store> {
  // gRPC would send even loopback traffic to the proxy in `https_proxy`.
  process.env["no_grpc_proxy"] = new URL(url).hostname;
  const tls = ca !== undefined && {
    credentials: { rootCertificate: Buffer.from(ca) },
    // gRPC would send the IP address as the server's name, which Node.js rejects.
    grpcOptions: { "grpc.ssl_target_name_override": "quorate" },
  };
  const client = new (await import("etcd3")).Etcd3({ hosts: url, ...tls });
  return {
    get: (key) => client.get(key).string(),
    put: (key, value) => client.put(key).value(value).exec(),
    close: () => Promise.resolve(client.close()),
  };
}

async function openNats(port: number, name: string): Promise<Store> {
  const { connect } = await import("@nats-io/transport-node");
  const { Kvm } = await import("@nats-io/kv");
  // Without `noAsyncTraces` each request captures a stack trace, which NATS advises against under load.
  const connection = await connect({ servers: `127.0.0.1:${port}`, noAsyncTraces: true });
  // Direct gets are its fastest reads, and `open` uses them only on request.
  const bucket = await new Kvm(connection).open(name, { allow_direct: true });
  return {
    get: async (key) => (await bucket.get(key))?.string(),
    put: (key, value) => bucket.put(key, value),
    close: () => connection.close(),
  };
}

/** No `WAIT`: it blocks the connection, so one after each `SET` would undo the pipelining. */
async function openRedis(port: number): Promise<Store> {
  const { default: ioredis } = await import("ioredis");
  const client = new ioredis.Redis({ host: "127.0.0.1", port, enableAutoPipelining: true });
  return {
    get: (key) => client.get(key),
    put: (key, value) => client.set(key, value),
    close: () => client.quit(),
  };
}
