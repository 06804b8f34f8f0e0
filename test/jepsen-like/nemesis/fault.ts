import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import type { RunOptions } from "../harness/run-options.ts";
import type { LoopDisk } from "./loop-disk.ts";
import type { Links } from "../../../src/test-bench/links/links.ts";
import { Network } from "./network.ts";
import { Proxies } from "../../../src/test-bench/links/proxies.ts";
import { shareOf, type Share } from "../../../src/test-bench/nemesis/shares.ts";
import type { WallClocks } from "./wall-clocks.ts";

/**
 * What a fault may act on. Everything that it requires is present, because a run does not start
 * otherwise.
 */
export interface FaultContext {
  readonly cluster: Cluster;
  readonly nodes: readonly ClusterNode[];
  /** The nodes that have not joined yet, and are therefore not ready. */
  readonly unjoinedNodes: ReadonlySet<ClusterNode>;
  readonly rng: SeededRng;
  readonly links: Links | undefined;
  readonly clocks: WallClocks;
  readonly disks: ReadonlyMap<string, LoopDisk>;
  /** W of the bucket: W − 1 disks may be lost, one after the other. */
  readonly w: number;
  /** Waits at most `withinMs` until every node is in sync. @returns whether that happened. */
  readonly isHealthy: (opts?: { readonly withinMs?: number }) => Promise<boolean>;
  /** Verifies every record on every disk, and waits until the corrupt ones are repaired. */
  readonly verifyAndRepair: () => Promise<boolean>;
}

export interface ActiveFault {
  /** A human-readable description of what was done to which nodes. */
  readonly what: string;
  /** The node whose clients may fail although the cluster tolerates the fault. */
  readonly witness?: string;
  /** Whether the fault shows now; see `FaultScheduler`. */
  readonly isVisible?: (() => Promise<boolean> | boolean) | undefined;
  /** Undoes what was done to links, disks, clocks and processes that run. */
  end(): Promise<void> | void;
  /**
   * Nodes that the fault killed. They restart only when all current faults are undone, because a
   * node needs its disk.
   */
  readonly down?: readonly ClusterNode[];
  /** Waits until the next fault may be injected. */
  recovered?(): Promise<unknown>;
}

/** What a fault requires of the machine, as `doctor` names it. */
export type Need = "links" | "namespaces" | "proxies" | "dns" | "loop disks" | "strace" | "history";

export interface Fault {
  readonly name: string;
  readonly doc: string;
  readonly needs: readonly Need[];
  /** It lasts this long instead of a random time, and no other fault is active meanwhile. */
  readonly aloneMs?: number;
  /** The size of the values that a run must write for the fault to affect them. */
  readonly valueBytes?: number;
  /** In the runs to which it applies, operations must succeed once the fault is `afterMs` old. Requires `aloneMs`. */
  readonly tolerance?: { readonly afterMs: number; appliesTo(run: RunOptions): boolean };
  begin(context: FaultContext): Promise<ActiveFault> | ActiveFault;
}

export function linksOf({ links }: FaultContext): Links {
  if (links === undefined) throw new Error("the run has no links of its own");
  return links;
}

export function networkOf({ links }: FaultContext): Network {
  if (!(links instanceof Network)) throw new Error("the run has no network of its own");
  return links;
}

export function proxiesOf({ links }: FaultContext): Proxies {
  if (!(links instanceof Proxies)) throw new Error("the links of the run have no proxies");
  return links;
}

export function diskOf({ disks }: FaultContext, { id }: ClusterNode): LoopDisk {
  const disk = disks.get(id);
  if (disk === undefined) throw new Error(`${id} has no disk of its own`);
  return disk;
}

/** Picks the random nodes that the fault affects. */
export function someNodes({ nodes, rng }: FaultContext, share: Share): readonly ClusterNode[] {
  return shareOf(nodes, share, rng);
}

export function idsOf(nodes: readonly ClusterNode[]): string {
  return nodes.map(({ id }) => id).join(" ");
}
