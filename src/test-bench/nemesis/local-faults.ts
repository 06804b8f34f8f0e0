import { cp, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import { shuffled } from "../../simulation/adapters/shuffled.ts";
import type { Inspector } from "../workload/driver.ts";
import { flipOneBitInEachTable } from "./bit-rot.ts";
import type { LocalNode } from "./local-node.ts";
import type { Described } from "./scheduler.ts";
import { shareOf, SHARES, type Share } from "./shares.ts";
import { Supervisor } from "./supervisor.ts";
import type { WallClocks } from "./wall-clocks.ts";
import { killWorker } from "./workers.ts";

/** A starved node alternately runs and pauses, and gets a twentieth of a CPU. */
const STARVED_MS = 10;
const STARVED_PAUSE_MS = 190;
/** The sizes of wall clock jumps. Some are within the allowed clock skew, and some exceed it. */
const CLOCK_JUMPS_MS = [200, 400, 2_000, 60_000, 3_600_000] as const;
const ROLL_WAIT_MS = 3_000;
/** A fault that needs all nodes in sync waits this long for that, and otherwise does nothing. */
const IN_SYNC_MS_MAX = 5_000;
const LOG_TAIL = 4_000;
const PROBE_TIMEOUT_MS = 1_000;

/** Options for the nodes of a run that loses disks. A resync starts only after the longest request timeout. */
export const DISK_LOSS_OPTIONS = { requestTimeoutMaxMs: "5000" } as const;
export const DISK_LOSSES: ReadonlySet<string> = new Set(["wipe", "bit-rot"]);

export interface LocalContext {
  readonly nodes: readonly LocalNode[];
  readonly clocks: WallClocks;
  readonly rng: SeededRng;
  readonly inspector: Inspector;
  /** W of the bucket: W − 1 disks may be lost, one after the other. */
  readonly w: number;
  /** The keys that the clients have written so far. */
  readonly keys: Iterable<string>;
}

export interface ActiveLocalFault extends Described {
  /** Undoes what was done to links, disks, clocks and processes that run. */
  end(): Promise<void> | void;
  /** Nodes that the fault killed. They restart only when all current faults are undone, because a node needs its disk. */
  readonly down?: readonly LocalNode[];
  /** Waits until the next fault may be injected. */
  recovered?(): Promise<unknown>;
}

/** A fault that needs the nodes' processes and files, but no privileges. It takes all randomness from `context.rng`. */
export interface LocalFault<Context = LocalContext> {
  readonly name: string;
  readonly doc: string;
  /** Default: 1. */
  readonly nodesMin?: number;
  begin(context: Context): Promise<ActiveLocalFault> | ActiveLocalFault;
}

export const LOCAL_FAULTS: readonly LocalFault[] = [
  ...forEachShare("roll", "nodes are restarted one at a time", roll),
  { name: "starve", doc: "one process runs only 5% of the time", begin: starve },
  {
    name: "wipe",
    doc: "a node restarts with an empty data directory",
    begin: (context) =>
      loseDisk(context, "wiped", (data) => rm(data, { recursive: true, force: true })),
  },
  { name: "bit-rot", doc: "a bit flips in each table of a node that is down", begin: rot },
  {
    name: "clock",
    doc: "the wall clock of one node jumps, and is reset at the end",
    nodesMin: 2,
    begin: jumpClock,
  },
  {
    name: "swap",
    doc: "two nodes are started on each other's data directories, which they must reject",
    nodesMin: 2,
    begin: swap,
  },
];

export const KILL_WORKER: LocalFault = {
  name: "kill-worker",
  doc: "one worker process of a node is killed",
  async begin({ nodes, rng, inspector }) {
    const id = idsOf(shareOf(nodes, "one", rng));
    const isVisible = await killWorker(id, inspector);
    return isVisible
      ? { what: `a worker of ${id}`, isVisible, end() {} }
      : skipped(`${id} has no worker`);
  },
};

/** Creates one fault for each fraction of the nodes, and one that picks the fraction at random. */
export function forEachShare<Context extends Pick<LocalContext, "rng">>(
  name: string,
  doc: string,
  begin: (context: Context, share: Share) => Promise<ActiveLocalFault> | ActiveLocalFault,
): readonly LocalFault<Context>[] {
  return [
    {
      name,
      doc: `${doc}: one, a minority, a majority or all, at random`,
      begin: (context) => begin(context, SHARES[context.rng.below(SHARES.length)] ?? "one"),
    },
    ...SHARES.map((share) => ({
      name: `${name}-${share}`,
      doc: `${doc}: ${share}`,
      begin: (context: Context) => begin(context, share),
    })),
  ];
}

/** Undoes the faults, which are given in the order of their injection. */
export async function endFaults(
  faults: readonly ActiveLocalFault[],
  restart = (node: LocalNode): Promise<void> => node.restart(),
): Promise<void> {
  for (const active of faults.toReversed()) await active.end();
  const down = new Set(faults.flatMap((active) => active.down ?? []));
  // A fault that corrupted a database restarts its node itself.
  await Promise.all([...down].filter(({ mayExit }) => !mayExit).map(restart));
  for (const active of faults) await active.recovered?.();
}

export function idsOf(nodes: readonly LocalNode[]): string {
  return nodes.map(({ id }) => id).join(" ");
}

function skipped(why: string): ActiveLocalFault {
  return { what: `skipped, ${why}`, isSkipped: true, end() {} };
}

/** If another fault keeps a node from becoming ready, the next one is restarted anyway. */
function roll(context: LocalContext, share: Share): ActiveLocalFault {
  const nodes = shareOf(context.nodes, share, context.rng);
  const firstExit = nodes[0]?.ended();
  const rolling = (async () => {
    for (const node of nodes) {
      await node.stop();
      node.start();
      await node.waitReady(ROLL_WAIT_MS).catch(() => undefined);
    }
  })();
  // `end` reports a failure.
  rolling.catch(() => undefined);
  return {
    what: `restarts, ${share}: ${idsOf(nodes)}`,
    isVisible: async () => (await firstExit) !== undefined,
    end: () => rolling,
  };
}

function starve(context: LocalContext): ActiveLocalFault {
  const nodes = shareOf(context.nodes, "one", context.rng);
  let over = false;
  const starving = (async () => {
    while (!over) {
      for (const node of nodes) node.pause();
      await sleep(STARVED_PAUSE_MS);
      for (const node of nodes) node.resume();
      await sleep(STARVED_MS);
    }
  })();
  return {
    what: `starved: ${idsOf(nodes)}`,
    isVisible: async () => (await Promise.all(nodes.map(isSlow))).includes(true),
    async end() {
      over = true;
      await starving;
    },
  };
}

async function isSlow({ url }: LocalNode): Promise<boolean> {
  const began = performance.now();
  await fetch(`${url}/livez`, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) })
    .then((response) => response.arrayBuffer())
    .catch(() => undefined);
  return performance.now() - began > STARVED_PAUSE_MS / 4;
}

/**
 * Makes one disk lose data. Up to W − 1 of N disks may, one after another, so with W = 1 none may.
 * The next disk is touched only when the previous one is back in sync.
 */
async function loseDisk(
  { nodes, rng, w, inspector }: LocalContext,
  what: string,
  lose: (data: string) => Promise<unknown>,
): Promise<ActiveLocalFault> {
  const [node] = shareOf(nodes, "one", rng);
  if (node === undefined || w < 2) return skipped("W is too small");
  if (!(await inspector.isHealthy(IN_SYNC_MS_MAX))) return skipped("not all nodes are in sync");
  await node.kill();
  await lose(node.data);
  return {
    what: `${what}: ${node.id}`,
    down: [node],
    // The files have been changed, or `lose` would have thrown.
    isVisible: () => true,
    end() {},
    recovered: () => inspector.isHealthy(),
  };
}

async function rot(context: LocalContext): Promise<ActiveLocalFault> {
  const fault = await loseDisk(context, "bits flipped", (data) =>
    flipOneBitInEachTable(join(data, "db"), context.rng),
  );
  const [node] = fault.down ?? [];
  if (node === undefined) return fault;
  node.mayExit = true;
  return { ...fault, down: [], recovered: () => recoverFromCorruption(context, node) };
}

/**
 * Starts a node on its corrupt database, which it salvages once it has found the damage. A forced
 * salvage follows, because a large database is verified in the background. A late finding would count
 * as a second lost disk if another fault had been injected meanwhile.
 */
async function recoverFromCorruption(
  { inspector, keys }: LocalContext,
  node: LocalNode,
): Promise<void> {
  for (const salvage of ["false", "true"]) {
    await node.stop();
    node.start({ env: { KV_SALVAGE: salvage } });
    await using _supervisor = new Supervisor(node);
    await inspector.isHealthy();
    node.mayExit = salvage === "false" || !(await inspector.verifyAndRepair(keys));
  }
}

function jumpClock({ clocks, inspector, nodes: all, rng }: LocalContext): ActiveLocalFault {
  const nodes = shareOf(all, "one", rng);
  const size = CLOCK_JUMPS_MS[rng.below(CLOCK_JUMPS_MS.length)] ?? 0;
  const offsetMs = rng.fraction() < 0.5 ? size : -size;
  for (const { id } of nodes) clocks.set(id, offsetMs);
  return {
    what: `clock off by ${offsetMs} ms: ${idsOf(nodes)}`,
    // Only peers can measure it.
    isVisible: all.length > 1 ? async () => (await inspector.clockSkewMs()) > size / 2 : undefined,
    end() {
      for (const { id } of nodes) clocks.set(id, 0);
    },
  };
}

async function swap(context: LocalContext): Promise<ActiveLocalFault> {
  // A node that is down may have no directory, because the fault before may have wiped it.
  const running = context.nodes.filter((node) => node.running);
  const [one, other] = shuffled(running, context.rng);
  if (one === undefined || other === undefined) return skipped("fewer than two nodes run");
  const pair = [one, other];
  for (const node of pair) await node.kill();
  await swapDirectories(one.data, other.data);
  for (const node of pair) {
    node.start();
    node.expectExit?.();
  }
  for (const node of pair) {
    if (await becomesReady(node)) {
      throw new Error(`${node.id} serves another node's directory\n${node.log().slice(-LOG_TAIL)}`);
    }
  }
  return {
    what: `swapped: ${idsOf(pair)}`,
    down: pair,
    // Both nodes have exited by themselves.
    isVisible: () => true,
    async end() {
      for (const node of pair) await node.kill();
      await swapDirectories(one.data, other.data);
    },
  };
}

/** Whether a started node becomes ready rather than exiting. */
function becomesReady(node: LocalNode): Promise<boolean> {
  const ended = node.ended().then(() => false);
  const ready = node.waitReady().then(() => true);
  return Promise.race([ended, ready.catch(() => ended)]);
}

/** Copies the directories, because they may lie on different file systems. */
async function swapDirectories(one: string, other: string): Promise<void> {
  const aside = `${other}-aside`;
  await rename(other, aside);
  await cp(one, other, { recursive: true });
  await rm(one, { recursive: true });
  await cp(aside, one, { recursive: true });
  await rm(aside, { recursive: true });
}
