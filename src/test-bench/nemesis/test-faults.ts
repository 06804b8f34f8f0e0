import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import { shuffled } from "../../simulation/adapters/shuffled.ts";
import { GRUDGE_NAMES, GRUDGES, type GrudgeName } from "../links/grudges.ts";
import { DELAY, FLAPPING, RESETS, SYN_ONLY, type LinkFault } from "../links/link-faults.ts";
import type { Proxies } from "../links/proxies.ts";
import type { Store } from "../workload/driver.ts";
import type { ClusterControl } from "./cluster-control.ts";
import { FAULT_KINDS, type FaultKind } from "./fault-actions.ts";
import { endFaults, KILL_WORKER, LOCAL_FAULTS, type LocalFault } from "./local-faults.ts";
import type { Described } from "./scheduler.ts";
import { countOf, shareOf, SHARES, type Share } from "./shares.ts";
import { watchWorkers } from "./workers.ts";

interface FaultModules {
  readonly control: ClusterControl;
  readonly store: Store;
  readonly rng: SeededRng;
  /** The keys that the clients have written so far. */
  readonly keys: Iterable<string>;
}

/** A fault whose targets are chosen. */
export interface PlannedFault extends Described {
  /** Set if it is one of the nemesis's own faults, on a single node. */
  readonly single?: { readonly kind: FaultKind; readonly node: string } | undefined;
  /** The rest is undone by `ClusterControl.healAll`. @returns what to report about it */
  readonly end?: (() => Promise<string | void> | string | void) | undefined;
  inject?(): Promise<void>;
}

export interface TestFault {
  /** Completes "the nemesis …", if it cannot inject this fault. */
  obstacle(control: ClusterControl): string | undefined;
  /** Called once for a run. @returns a function that plans the next occurrence */
  planner(modules: FaultModules): () => Promise<PlannedFault> | PlannedFault;
}

const USE_TEMPORARY = "use --nodes for a temporary cluster";

/** The faults of `kv test run`. Their order determines the schedule of a seed, so new ones go last. */
export const TEST_FAULTS: ReadonlyMap<string, TestFault> = new Map([
  ...FAULT_KINDS.map(
    (kind) => [kind, kind === "kill-worker" ? onWorkers() : inRotation(kind)] as const,
  ),
  ["overload", overload()],
  ...GRUDGE_NAMES.map((name) => [`partition-${name}`, shape(name)] as const),
  ...(["kill", "pause"] as const).flatMap((kind) =>
    SHARES.map((share) => [`${kind}-${share}`, onShare(kind, share)] as const),
  ),
  ["syn-only", onProxies(SYN_ONLY)],
  ["flapping", onProxies(FLAPPING)],
  ["delay", onProxies(DELAY)],
  ["resets", onProxies(RESETS)],
  ...LOCAL_FAULTS.map((fault) => [fault.name, onLocalNodes(fault)] as const),
]);

const NAMESPACES = "root and network namespaces";
const LOOP_DISKS = "root and loop devices";

/** The faults that only `npm run jepsen` has, and what they need. */
export const CHECKOUT_FAULTS: ReadonlyMap<string, string> = new Map([
  ...["loss", "mtu-black-hole", "nat-clients", "nat-peers"].map((it) => [it, NAMESPACES] as const),
  ["silent-dns", "root, namespaces and dnsmasq"],
  ...["power", ...SHARES.map((share) => `power-${share}`), "disk-full"].map(
    (it) => [it, LOOP_DISKS] as const,
  ),
  ...["slow-fsync", "io-error"].map((it) => [it, "strace and permission to trace"] as const),
]);

/** Hits every node once before it hits any again, so that a short test reaches the leader too. */
function inRotation(kind: FaultKind): TestFault {
  return {
    obstacle: (control) => lackOf(kind, control),
    planner(modules) {
      const left: string[] = [];
      return () => {
        if (left.length === 0) left.push(...shuffled(modules.control.nodes, modules.rng));
        return onNodes(kind, [left.pop() ?? ""], modules);
      };
    },
  };
}

function onShare(kind: FaultKind, share: Share): TestFault {
  return {
    obstacle(control) {
      const { length } = control.nodes;
      const stopsAll = control.needsRunningNode === true && countOf(share, length) === length;
      return stopsAll ? `must keep one node running; ${USE_TEMPORARY}` : lackOf(kind, control);
    },
    planner: (modules) => () =>
      onNodes(kind, shareOf(modules.control.nodes, share, modules.rng), modules),
  };
}

async function onNodes(
  kind: FaultKind,
  nodes: readonly string[],
  { control, store }: FaultModules,
): Promise<PlannedFault> {
  const others = control.nodes.filter((other) => !nodes.includes(other));
  const [node = ""] = nodes;
  return {
    what: [...nodes, ...(kind === "partition" ? ["|", ...others] : [])].join(" "),
    single: nodes.length === 1 ? { kind, node } : undefined,
    // The node itself stays up without one of its workers.
    isVisible:
      kind === "kill-worker"
        ? store.inspector && (await watchWorkers(store.inspector))
        : store.isDisrupted?.bind(store, nodes),
    async inject() {
      for (const one of nodes) await control.inject(kind, one);
    },
  };
}

function shape(name: GrudgeName): TestFault {
  if (name === "one") return inRotation("partition");
  const nodesMin = name === "bridge" || name === "majorities-ring" ? 3 : 2;
  return {
    obstacle({ cut, nodes }) {
      if (cut === undefined) return `cannot cut single links; ${USE_TEMPORARY}`;
      return nodes.length < nodesMin ? `has fewer than ${nodesMin} nodes` : undefined;
    },
    planner:
      ({ control, rng, store }) =>
      () => {
        const { what, links } = GRUDGES[name](control.nodes, rng);
        const ends = links.flatMap(({ from, to }) => [from, to]);
        return {
          what: what.replace(`${name}: `, ""),
          isVisible: store.isDisrupted?.bind(store, ends),
          inject: async () => control.cut?.(links),
        };
      },
  };
}

function onProxies(fault: LinkFault<Proxies>): TestFault {
  return {
    obstacle({ nodes, proxies }) {
      if (proxies === undefined)
        return `does not carry the traffic between the nodes; ${USE_TEMPORARY}`;
      return nodes.length < 2 ? "has fewer than 2 nodes" : undefined;
    },
    planner:
      ({ control: { nodes, proxies }, rng }) =>
      () => {
        if (proxies === undefined) throw new Error("the links have no proxies");
        const active = fault.begin(proxies, nodes, rng);
        return {
          what: active.what.replace(/^(flapping, |resets, |delay )/, ""),
          // The nodes are meant to hide these, so it is enough that their connections pass through the fault.
          isVisible: () => active.links.some((link) => proxies.isInUse(link)),
          end: () => active.end(),
        };
      },
  };
}

function onLocalNodes(fault: LocalFault): TestFault {
  const { nodesMin = 1 } = fault;
  return {
    obstacle({ local, nodes }) {
      if (local === undefined)
        return `does not own the nodes' processes and files; ${USE_TEMPORARY}`;
      return nodes.length < nodesMin ? `has fewer than ${nodesMin} nodes` : undefined;
    },
    planner:
      ({ control: { local }, store: { inspector, bucket }, rng, keys }) =>
      async () => {
        if (local === undefined || inspector === undefined || bucket === undefined)
          throw new Error(`${fault.name} needs a temporary cluster`);
        const active = await fault.begin({ ...local, inspector, rng, keys, w: bucket.w });
        const what = active.what.replace(
          /^(starved|wiped|swapped|bits flipped|restarts, \w+): /,
          "",
        );
        return { ...active, what, end: () => endFaults([active]) };
      },
  };
}

/** A running cluster's workers are killed by its nemesis. */
function onWorkers(): TestFault {
  const choose = ({ local }: ClusterControl): TestFault =>
    local === undefined ? inRotation("kill-worker") : onLocalNodes(KILL_WORKER);
  return {
    obstacle: (control) => choose(control).obstacle(control),
    planner: (modules) => choose(modules.control).planner(modules),
  };
}

/** It comes from the driver instead of the nemesis. */
function overload(): TestFault {
  return {
    obstacle: () => undefined,
    planner:
      ({ store }) =>
      () => ({ what: "all endpoints", end: store.flood?.() }),
  };
}

function lackOf(kind: FaultKind, { faults }: ClusterControl): string | undefined {
  return faults.includes(kind) ? undefined : `has no ${kind}, only ${faults.join(", ")}`;
}
