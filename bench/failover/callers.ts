/** The ways in which a service can call a cluster that has a frozen node. */
import { Agent, request } from "undici";
import { etcdDriver } from "../../src/test-bench/drivers/etcd.ts";
import { launchNginx } from "../../test/jepsen-like/harness/launch.ts";
import type { Store } from "../clients/store.ts";

/** The default of `KvClient`. */
const TIMEOUT_MS = 5_000;

/** One attempt per call, with no header of Quorate's, to each URL in turn. */
export function plainHttp(urls: readonly string[], bucket: string): Store {
  const dispatcher = new Agent();
  const nextUrl = roundRobin(urls);
  const send = async (method: string, key: string, body: string | null): Promise<string> => {
    const options = { dispatcher, method, body, signal: AbortSignal.timeout(TIMEOUT_MS) };
    const response = await request(`${nextUrl()}/v1/kv/${bucket}/${key}`, options);
    const text = await response.body.text();
    if (response.statusCode >= 300) throw new Error(`${response.statusCode} ${text}`);
    return text;
  };
  return {
    get: (key) => send("GET", key, null),
    put: (key, value) => send("PUT", key, value),
    close: () => dispatcher.destroy(),
  };
}

/** Plain HTTP through a new nginx with the generated configuration. */
export async function throughNginx(urls: readonly string[], bucket: string): Promise<Store> {
  const nginx = await launchNginx(urls);
  const store = plainHttp([nginx.url], bucket);
  return { ...store, close: () => Promise.all([store.close(), nginx.stop()]) };
}

/** One attempt per call, to the JSON gateway of each member in turn. Reads are linearizable. */
export async function etcdGateway(endpoints: readonly string[]): Promise<Store> {
  const target = {
    endpoints,
    namespace: "failover",
    workload: "register",
    timeoutMs: TIMEOUT_MS,
    options: {},
  };
  const etcd = await etcdDriver.open(target);
  const nextMember = roundRobin(etcd.connections);
  return {
    get: async (key) => (await nextMember().get(key))?.value,
    put: (key, value) => nextMember().put(key, value),
    close: async () => etcd.close?.(),
  };
}

function roundRobin<T>(endpoints: readonly T[]): () => T {
  let turn = 0;
  return () => {
    const endpoint = endpoints[turn++ % endpoints.length];
    if (endpoint === undefined) throw new Error("there are no endpoints");
    return endpoint;
  };
}
