import { compareBytes } from "../../../../src/core/encoding/bytes.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import type { TransactionOperation } from "../../../../src/ports/operations.ts";
import type {
  VirtualCluster,
  VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf, type VirtualNode } from "../../../support/virtual/virtual-node.ts";
import { at, openStrong, transact } from "./support.ts";

export const ROUND_TRIP_MS = 30;

export function inLockOrder(length: number): readonly string[] {
  return Array.from({ length }, (_, i) => `key-${i}`).toSorted((one, other) =>
    compareBytes(storageKeyOf(one), storageKeyOf(other)),
  );
}

/** Checks that the key has a value. */
export function check(key: string): TransactionOperation {
  return { ...at(key), condition: { ifMatch: ["*"] } };
}

export function nodeOf(cluster: VirtualCluster, client: number): VirtualNode {
  return cluster.node(1 + (client % cluster.nodes.length));
}

/** Moves the nodes apart, lets their failure detectors adapt, and sets these keys to 1000. */
export async function spreadOut(
  cluster: VirtualCluster,
  keys: readonly string[] = [],
): Promise<VirtualCluster> {
  cluster.deliveryPolicy = () => [ROUND_TRIP_MS / 2];
  await cluster.time.advance(2_000);
  for (const key of keys) await cluster.run(cluster.node(1).put(key, "1000"));
  return cluster;
}

/** Nodes that were apart from the start, and so do not take the distance for congestion. */
export async function openDistant(options?: VirtualClusterOptions): Promise<VirtualCluster> {
  const cluster = await openStrong({ ...options, latencyMs: ROUND_TRIP_MS / 2 });
  await cluster.time.advance(1_000);
  return cluster;
}

export async function timeOf(cluster: VirtualCluster, work: Promise<unknown>): Promise<number> {
  const begun = cluster.time.now();
  await cluster.run(work);
  return cluster.time.now() - begun;
}

/** Clients on all nodes, each of which sends one transaction after another, until one fails. */
export class Load {
  commits = 0;
  readonly #cluster: VirtualCluster;
  readonly #ended: Promise<readonly PromiseSettledResult<void>[]>;
  #isStopped = false;

  constructor(
    cluster: VirtualCluster,
    clients: number,
    next: (client: number, round: number) => readonly TransactionOperation[],
  ) {
    this.#cluster = cluster;
    const loop = async (client: number): Promise<void> => {
      // Clients in lockstep would all release their keys at one moment.
      await sleep(cluster.time.clock(), (8 * ROUND_TRIP_MS * client) / clients);
      for (let round = 0; !this.#isStopped; round++) {
        await transact(nodeOf(cluster, client), next(client, round));
        this.commits += 1;
      }
    };
    this.#ended = Promise.allSettled(Array.from({ length: clients }, (_, client) => loop(client)));
  }

  async commitsIn(ms: number): Promise<number> {
    const before = this.commits;
    await this.#cluster.time.advance(ms);
    return this.commits - before;
  }

  /** @returns the failures */
  async stop(): Promise<readonly string[]> {
    this.#isStopped = true;
    const ends = await this.#cluster.run(this.#ended);
    return ends.flatMap((end) => (end.status === "rejected" ? [String(end.reason)] : []));
  }
}
