import type { LocalContext, LocalFault } from "../../../src/test-bench/nemesis/local-faults.ts";
import type { LocalNode } from "../../../src/test-bench/nemesis/local-node.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import type { RunOptions } from "../harness/run-options.ts";
import type { LoopDisk } from "./loop-disk.ts";
import type { Links } from "../../../src/test-bench/links/links.ts";
import { Network } from "./network.ts";
import { Proxies } from "../../../src/test-bench/links/proxies.ts";
import { shareOf, type Share } from "../../../src/test-bench/nemesis/shares.ts";

/**
 * What a fault may act on. Everything that it requires is present, because a run does not start
 * otherwise.
 */
export interface FaultContext extends LocalContext {
  readonly cluster: Cluster;
  readonly nodes: readonly ClusterNode[];
  /** The nodes that have not joined yet, and are therefore not ready. */
  readonly unjoinedNodes: ReadonlySet<LocalNode>;
  readonly links: Links | undefined;
  readonly disks: ReadonlyMap<string, LoopDisk>;
}

/** What a fault requires of the machine, as `doctor` names it. */
export type Need = "links" | "namespaces" | "proxies" | "dns" | "loop disks" | "strace" | "history";

export interface Fault extends LocalFault<FaultContext> {
  readonly needs: readonly Need[];
  /** It lasts this long instead of a random time, and no other fault is active meanwhile. */
  readonly aloneMs?: number;
  /** The size of the values that a run must write for the fault to affect them. */
  readonly valueBytes?: number;
  /** In the runs to which it applies, operations must succeed once the fault is `afterMs` old. Requires `aloneMs`. */
  readonly tolerance?: { readonly afterMs: number; appliesTo(run: RunOptions): boolean };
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
