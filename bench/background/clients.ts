import type { Cluster } from "../../test/support/processes/cluster.ts";
import { quorateTarget } from "../contenders/quorate.ts";
import { openHttpSession } from "../load/http-session.ts";
import type { KeySet } from "../load/keys.ts";
import { fill, offer } from "../load/loops.ts";
import type { HttpTarget } from "../load/template.ts";

export const VALUE_BYTES = 100;
const CONNECTIONS = 16;
const KEY_SET: KeySet = { prefix: "clients-", count: 1_000 };

export function firstNode({ urls }: Cluster): HttpTarget {
  return quorateTarget(urls[0] ?? "", { quorum: "quorum", valueBytes: VALUE_BYTES });
}

/**
 * Sends 90% reads and 10% writes to the first node while `work` runs. @returns the clients' results
 * per second, as text
 */
export async function duringLoad(
  cluster: Cluster,
  rate: number,
  work: () => Promise<void>,
): Promise<string> {
  if (rate === 0) {
    await work();
    return "";
  }
  const target = firstNode(cluster);
  await fill(target, KEY_SET);
  const session = openHttpSession(target, CONNECTIONS);
  const load = { keySet: KEY_SET, keys: "uniform", getShare: 0.9, seconds: 1 } as const;
  const p99s: number[] = [];
  let errors = 0;
  let isOver = false;
  const working = work().finally(() => {
    isOver = true;
  });
  while (!isOver) {
    const second = await offer(session, load, rate);
    p99s.push(second.p99Ms);
    errors += second.errors;
  }
  await session.close();
  await working;
  const sorted = p99s.toSorted((a, b) => a - b);
  const median = sorted[sorted.length >> 1] ?? 0;
  const worst = sorted.at(-1) ?? 0;
  return `; clients: p99 ${median.toFixed(1)} ms, worst second ${worst.toFixed(1)} ms, ${errors} errors`;
}
