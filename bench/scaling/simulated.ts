import { DEFAULT_BUCKET } from "../../src/core/buckets/bucket.ts";
import { OPTIONS } from "../../src/core/config/config.ts";
import { utf8 } from "../../src/core/encoding/bytes.ts";
import { parseKey } from "../../src/core/ids.ts";
import type { BatchItem } from "../../src/ports/operations.ts";
import { LATENCY_MS, VirtualCluster } from "../../test/support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../test/support/virtual/virtual-node.ts";
import { randomText, randomValue } from "../load/values.ts";

const KEYS = Array.from({ length: 512 }, (_, i) => `k${i}`);
const BATCH_KEYS = 128;
const CALL_KINDS = /^(read|digest|timestamp|write)/;
/** Members send fewer heartbeats after 30 s without requests. */
const IDLE_AFTER_MS = 40_000;
const BUSY_SECONDS = 10;
const IDLE_SECONDS = 60;

/** Per member and second. The bytes are the payloads of the requests and their responses. */
interface Traffic {
  readonly requests: number;
  readonly bytes: number;
}

export interface Counted {
  readonly members: number;
  /** Peer requests per PUT and per GET. */
  readonly calls: Readonly<Record<"batched" | "single" | "unrouted", readonly number[]>>;
  readonly busy: Traffic;
  readonly idle: Traffic;
}

/** Counts the messages of the production code on virtual time, for clusters that do not fit on one machine. */
export async function countMessages(members: number): Promise<Counted> {
  const options = { antiEntropyKeysPerSecond: OPTIONS.antiEntropyKeysPerSecond.default };
  const cluster = await VirtualCluster.open({ nodes: members, options });
  const anyNode = (at: number): VirtualNode => cluster.node(1 + (at % members));
  const replica = (at: number): VirtualNode => {
    const [first] = cluster.preferenceList(KEYS[at] ?? "");
    return cluster.nodes.find(({ id }) => id === first) ?? anyNode(at);
  };
  const perCall = async (start: (op: "PUT" | "GET") => Promise<unknown>[]): Promise<number[]> => {
    const counts: number[] = [];
    for (const op of ["PUT", "GET"] as const) {
      cluster.requests.length = 0;
      await cluster.run(Promise.all(start(op)));
      await cluster.time.advance(100);
      counts.push(
        cluster.requests.filter(({ kind }) => CALL_KINDS.test(kind)).length / KEYS.length,
      );
    }
    return counts;
  };
  const singly = (nodeFor: typeof anyNode): Promise<number[]> =>
    perCall((op) =>
      KEYS.map((key, at) =>
        op === "GET" ? nodeFor(at).get(key) : nodeFor(at).put(key, randomText(100)),
      ),
    );
  const batched = await perCall((op) =>
    Array.from({ length: KEYS.length / BATCH_KEYS }, async (_, at) => {
      const items = KEYS.slice(at * BATCH_KEYS, (at + 1) * BATCH_KEYS).map((key) =>
        itemOf(op, key),
      );
      for (const result of await anyNode(at).operations.batch({ items, timeoutMs: undefined })) {
        if (result.kind === "failed") throw result.error;
      }
    }),
  );
  const calls = { batched, single: await singly(replica), unrouted: await singly(anyNode) };
  const busy = await trafficOf(cluster, BUSY_SECONDS);
  await cluster.time.advance(IDLE_AFTER_MS - BUSY_SECONDS * 1_000);
  return { members, calls, busy, idle: await trafficOf(cluster, IDLE_SECONDS) };
}

async function trafficOf(cluster: VirtualCluster, seconds: number): Promise<Traffic> {
  let [requests, bytes] = [0, 0];
  cluster.deliveryPolicy = ({ leg, payload }) => {
    if (leg === "request") requests += 1;
    bytes += payload.length;
    return [LATENCY_MS];
  };
  await cluster.time.advance(seconds * 1_000);
  const memberSeconds = cluster.nodes.length * seconds;
  return { requests: requests / memberSeconds, bytes: bytes / memberSeconds };
}

function itemOf(op: "PUT" | "GET", name: string): BatchItem {
  const address = { bucket: DEFAULT_BUCKET, key: parseKey(utf8(name)) };
  if (op === "GET") return { kind: "read", ...address, r: undefined };
  const content = { value: randomValue(100), contentType: undefined, contentEncoding: undefined };
  const defaults = {
    w: undefined,
    durability: undefined,
    ttlSeconds: undefined,
    writeId: undefined,
  };
  return { kind: "write", ...address, ...defaults, content, attempt: 1 };
}
