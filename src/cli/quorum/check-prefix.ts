import type { KeyExplanation } from "../../client/client.ts";
import { ordered } from "../rows/ordered.ts";
import type { BucketQuorums } from "./bucket-quorums.ts";
import { checkKey, differs, type Agreement, type KeyCheck } from "./check-key.ts";

/** Keys inspected at once. Each inspection transfers the value from every replica to the coordinator. */
const CONCURRENCY = 16;

/** The result of comparing the replicas of many keys. Its JSON form is stable. */
export interface KeyCounts {
  checked: number;
  /** Keys for which a replica is stale or has no record. */
  differing: number;
  /** Keys for which a replica did not return its record. */
  incomplete: number;
  unreadable: number;
  unwritable: number;
  readonly replicas: Record<string, Record<Agreement, number>>;
}

interface PrefixModules {
  readonly keys: AsyncIterable<Uint8Array>;
  readonly explain: (key: Uint8Array) => Promise<KeyExplanation>;
  /** Receives, in key order, each key with a problem that the state of its members does not explain. */
  readonly report: (key: Uint8Array, check: KeyCheck) => Promise<void>;
}

/** Compares the replicas of each key. Only counts are kept, so memory does not grow with the keys. */
export async function checkPrefix(
  quorums: BucketQuorums,
  { keys, explain, report }: PrefixModules,
): Promise<KeyCounts> {
  const inspect = async (key: Uint8Array): Promise<readonly [Uint8Array, KeyCheck]> => {
    const first = checkKey(quorums, await explain(key));
    // Replicas also differ while a write is in flight, which a second inspection rarely meets again.
    return [key, first.replicas.some(differs) ? checkKey(quorums, await explain(key)) : first];
  };
  const totals = { checked: 0, differing: 0, incomplete: 0, unreadable: 0, unwritable: 0 };
  const byNode = new Map<string, Record<Agreement, number>>();
  const { down, unread } = quorums.conditions.absent;
  for await (const [key, check] of ordered(keys, CONCURRENCY, inspect)) {
    const { read, replicas, write } = check;
    const unknown = replicas.filter(({ agreement }) => agreement === "unknown");
    totals.checked += 1;
    totals.differing += Number(replicas.some(differs));
    totals.incomplete += Number(unknown.length > 0);
    totals.unreadable += Number(!read.met);
    totals.unwritable += Number(!write.met);
    for (const { agreement, node } of replicas) {
      byNode.getOrInsert(node, { agrees: 0, stale: 0, missing: 0, unknown: 0 })[agreement] += 1;
    }
    const hasFailed = unknown.some(({ node }) => !down.has(node) && !unread.has(node));
    if (hasFailed || replicas.some(differs)) await report(key, check);
  }
  return { ...totals, replicas: Object.fromEntries(byNode) };
}
