import type { KvClient, ListOptions } from "../../client/client.ts";
import { hasProperty } from "../../core/buckets/bucket-properties.ts";
import { compareBytes, utf8 } from "../../core/encoding/bytes.ts";
import { readObstacle } from "../../core/quorum/availability.ts";
import type { BucketQuorums } from "./bucket-quorums.ts";

/** The most replicas per partition that a listing can query now; undefined if no listing can succeed. */
export function listingQuorum(quorums: BucketQuorums): number | undefined {
  const { conditions, n, partitions, r, refusal } = quorums;
  if (refusal !== null) return undefined;
  const sizes = hasProperty(conditions.mode, "r")
    ? Array.from({ length: n }, (_, fewer) => n - fewer)
    : [r];
  return sizes.find((size) =>
    partitions.every(
      (replicas) => readObstacle(replicas, Math.min(size, replicas.n), conditions) === undefined,
    ),
  );
}

/**
 * Yields each key once, in byte order, with one page per listing in memory. Listings repair nothing.
 *
 * The listing at `r` merges the replicas, so it has the keys that only one of them holds, but omits a key whose delete
 * a replica has missed. A listing at R=1 through that replica usually has it, because a node queries
 * itself first, and another replica only if it is slow.
 *
 * @param clients each with one endpoint, the coordinator first
 * @param options without `r` for a strong bucket, which is always listed from a majority
 */
export function listKeys(
  clients: readonly [KvClient, ...KvClient[]],
  options: ListOptions,
): AsyncGenerator<Uint8Array> {
  const local = options.r === undefined ? [] : clients;
  return union([
    keysOf(clients[0], options),
    ...local.map((client) => keysOf(client, { ...options, r: 1 })),
  ]);
}

async function* keysOf(client: KvClient, options: ListOptions): AsyncGenerator<Uint8Array, void> {
  for await (const { keys } of client.list(options)) {
    for (const key of keys) yield typeof key === "string" ? utf8(key) : key;
  }
}

async function* union(
  sorted: readonly AsyncGenerator<Uint8Array, void>[],
): AsyncGenerator<Uint8Array> {
  const cursors = await Promise.all(
    sorted.map(async (keys) => ({ keys, head: await keys.next() })),
  );
  for (;;) {
    const heads = cursors.flatMap(({ head }) => (head.done === true ? [] : [head.value]));
    const [first] = heads.toSorted(compareBytes);
    if (first === undefined) return;
    yield first;
    for (const cursor of cursors) {
      const { head, keys } = cursor;
      if (head.done !== true && compareBytes(head.value, first) === 0)
        cursor.head = await keys.next();
    }
  }
}
