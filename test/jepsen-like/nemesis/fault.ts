import type { SeededRng } from "../../../src/testing/seeded-rng.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import type { LoopDisk } from "./loop-disk.ts";
import type { Links } from "./links.ts";
import { Network } from "./network.ts";
import { Proxies } from "./proxies.ts";
import type { WallClocks } from "./wall-clocks.ts";

/** What a fault may touch. Whatever it needs is there, because a run that lacks something does not begin. */
export interface FaultContext {
  readonly cluster: Cluster;
  readonly nodes: readonly ClusterNode[];
  /** Those of them that are no members yet, and not ready before they are. */
  readonly outsiders: ReadonlySet<ClusterNode>;
  readonly rng: SeededRng;
  readonly links: Links | undefined;
  readonly clocks: WallClocks;
  readonly disks: ReadonlyMap<string, LoopDisk>;
  /** W of the bucket: W − 1 disks may be lost, one after the other. */
  readonly w: number;
  /** Waits, for at most `withinMs`, until no node lacks anything that it once acknowledged. @returns whether it came. */
  readonly isHealthy: (opts?: { readonly withinMs?: number }) => Promise<boolean>;
  /** Has every record on every disk checked, and waits until the damaged ones are repaired. */
  readonly isSound: () => Promise<boolean>;
}

export interface ActiveFault {
  /** For people: what was done, and to which nodes. */
  readonly what: string;
  /** Undoes what was done to links, disks, clocks and processes that run. */
  end(): Promise<void> | void;
  /**
   * Nodes that the fault has ended. They are started again when all faults of the moment are undone, because a node
   * needs its disk.
   */
  readonly down?: readonly ClusterNode[];
  /** Then waits until the next fault may come. */
  recovered?(): Promise<unknown>;
}

/** What a fault needs of the machine, in the words of `doctor`. */
export type Need = "links" | "namespaces" | "proxies" | "loop disks" | "strace" | "history";

export interface Fault {
  readonly name: string;
  readonly doc: string;
  readonly needs: readonly Need[];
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

/** Draws as many nodes as the fault strikes. */
export function someNodes(
  { nodes, rng }: FaultContext,
  share: "one" | "minority" | "majority" | "all",
): readonly ClusterNode[] {
  const counts = {
    one: 1,
    minority: Math.max(1, (nodes.length - 1) >> 1),
    majority: (nodes.length >> 1) + 1,
    all: nodes.length,
  };
  const left = [...nodes];
  return Array.from({ length: counts[share] }, () => {
    const [node] = left.splice(rng.below(left.length), 1);
    if (node === undefined) throw new Error("a cluster has nodes");
    return node;
  });
}

export function idsOf(nodes: readonly ClusterNode[]): string {
  return nodes.map(({ id }) => id).join(" ");
}
