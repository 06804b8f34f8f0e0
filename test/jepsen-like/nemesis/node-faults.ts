import { cp, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import { Supervisor } from "../../support/processes/supervisor.ts";
import { flipOneBitInEachTable } from "./bit-rot.ts";
import {
  diskOf,
  idsOf,
  someNodes,
  type ActiveFault,
  type Fault,
  type FaultContext,
} from "./fault.ts";
import { shuffled } from "../../../src/simulation/adapters/shuffled.ts";
import { SHARES, type Share } from "../../../src/test-bench/nemesis/shares.ts";
import { failFsyncs, slowFsyncs } from "./fsync.ts";
import { cutPower } from "./loop-disk.ts";

/** A starved node alternately runs and pauses, and gets a twentieth of a CPU. */
const STARVED_MS = 10;
const STARVED_PAUSE_MS = 190;
/** The sizes of wall clock jumps. Some are within the allowed clock skew, and some exceed it. */
const CLOCK_JUMPS_MS = [200, 400, 2_000, 60_000, 3_600_000] as const;
const ROLL_WAIT_MS = 3_000;
const SLOW_FSYNC_MS = 50;
/** A fault that needs all nodes in sync waits this long for that, and otherwise does nothing. */
const IN_SYNC_MS_MAX = 5_000;
const LOG_TAIL = 4_000;
/** What a full disk has left: nothing at all, or less than the watermark of a node. */
const LEAVE_BYTES = [0, 4 * 1024 * 1024] as const;

async function kill(context: FaultContext, share: Share): Promise<ActiveFault> {
  const nodes = someNodes(context, share);
  await Promise.all(nodes.map((node) => node.kill()));
  return { what: `kill -9, ${share}: ${idsOf(nodes)}`, down: nodes, end() {} };
}

async function cut(context: FaultContext, share: Share): Promise<ActiveFault> {
  const nodes = someNodes(context, share);
  await cutPower(nodes.map((node) => ({ node, disk: diskOf(context, node) })));
  return { what: `power, ${share}: ${idsOf(nodes)}`, down: nodes, end() {} };
}

function pause(context: FaultContext, share: Share): ActiveFault {
  const nodes = someNodes(context, share);
  for (const node of nodes) node.pause();
  return {
    what: `SIGSTOP, ${share}: ${idsOf(nodes)}`,
    end() {
      for (const node of nodes) node.resume();
    },
  };
}

/** Creates one fault for each fraction of the nodes, and one that picks the fraction at random. */
function shared(
  name: string,
  { doc, needs = [] }: { readonly doc: string; readonly needs?: Fault["needs"] },
  begin: (context: FaultContext, share: Share) => Promise<ActiveFault> | ActiveFault,
): readonly Fault[] {
  const drawn: Fault = {
    name,
    doc: `${doc}: one, a minority, a majority or all, at random`,
    needs,
    begin: (context) => begin(context, SHARES[context.rng.below(SHARES.length)] ?? "one"),
  };
  return [
    drawn,
    ...SHARES.map((share) => ({
      name: `${name}-${share}`,
      doc: `${doc}: ${share}`,
      needs,
      begin: (context: FaultContext) => begin(context, share),
    })),
  ];
}

/**
 * Makes one disk lose data. Up to W − 1 of N disks may, one after another, so with W = 1 none may.
 * The next disk is touched only when the previous one is back in sync.
 */
async function diskLossFault(
  context: FaultContext,
  { what, lose }: { what: string; lose: (data: string) => Promise<unknown> },
): Promise<ActiveFault> {
  const [node] = someNodes(context, "one");
  if (node === undefined || context.w < 2)
    return { what: `${what}: W is too small`, isVisible: () => false, end() {} };
  if (!(await context.isHealthy({ withinMs: IN_SYNC_MS_MAX })))
    return { what: `${what}: skipped, not all nodes are in sync`, end() {} };
  await node.kill();
  await lose(node.data);
  return {
    what: `${what}: ${node.id}`,
    down: [node],
    end() {},
    recovered: () => context.isHealthy(),
  };
}

/**
 * Starts a node on its corrupt database, which it salvages once it has found the damage. A forced
 * salvage follows, because a large database is verified in the background. A late finding would count
 * as a second lost disk if another fault had been injected meanwhile.
 */
async function recoverFromCorruption(
  { isHealthy, verifyAndRepair }: FaultContext,
  node: ClusterNode,
): Promise<void> {
  for (const salvage of ["false", "true"]) {
    await node.stop();
    node.start({ env: { KV_SALVAGE: salvage } });
    await using _supervisor = new Supervisor(node);
    await isHealthy();
    node.mayExit = salvage === "false" || !(await verifyAndRepair());
  }
}

/**
 * Performs a rolling restart. If another fault keeps a node from becoming ready, the next one is
 * restarted anyway.
 */
async function restartEach(nodes: readonly ClusterNode[]): Promise<void> {
  for (const node of nodes) {
    await node.stop();
    node.start();
    await node.waitReady(ROLL_WAIT_MS).catch(() => undefined);
  }
}

export const NODE_FAULTS: readonly Fault[] = [
  ...shared("kill", { doc: "processes are killed" }, kill),
  ...shared("roll", { doc: "nodes are restarted one at a time" }, (context, share) => {
    const nodes = someNodes(context, share);
    const rolling = restartEach(nodes);
    // `end` reports a failure.
    rolling.catch(() => undefined);
    return { what: `restarts, ${share}: ${idsOf(nodes)}`, end: () => rolling };
  }),
  ...shared("pause", { doc: "processes are paused and later resumed" }, pause),
  ...shared("power", { doc: "machines lose power", needs: ["loop disks"] }, cut),
  {
    name: "starve",
    doc: "one process runs only 5% of the time",
    needs: [],
    begin(context) {
      const nodes = someNodes(context, "one");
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
        async end() {
          over = true;
          await starving;
        },
      };
    },
  },
  {
    name: "wipe",
    doc: "a node restarts with an empty data directory",
    needs: [],
    begin: (context) =>
      diskLossFault(context, {
        what: "wiped",
        lose: (data) => rm(data, { recursive: true, force: true }),
      }),
  },
  {
    name: "bit-rot",
    doc: "a bit flips in each table of a node that is down",
    needs: [],
    async begin(context) {
      const fault = await diskLossFault(context, {
        what: "bits flipped",
        lose: (data) => flipOneBitInEachTable(join(data, "db"), context.rng),
      });
      const [node] = fault.down ?? [];
      if (node === undefined) return fault;
      node.mayExit = true;
      return { ...fault, down: [], recovered: () => recoverFromCorruption(context, node) };
    },
  },
  {
    name: "clock",
    doc: "the wall clock of one node jumps, and is reset at the end",
    needs: [],
    begin(context) {
      const { clocks, rng } = context;
      const nodes = someNodes(context, "one");
      const size = CLOCK_JUMPS_MS[rng.below(CLOCK_JUMPS_MS.length)] ?? 0;
      const offsetMs = rng.fraction() < 0.5 ? size : -size;
      for (const { id } of nodes) clocks.set(id, offsetMs);
      return {
        what: `clock off by ${offsetMs} ms: ${idsOf(nodes)}`,
        end() {
          for (const { id } of nodes) clocks.set(id, 0);
        },
      };
    },
  },
  {
    name: "slow-fsync",
    doc: `each fsync of one node takes ${SLOW_FSYNC_MS} ms longer`,
    needs: ["strace"],
    async begin(context) {
      const nodes = someNodes(context, "one").filter(({ running }) => running);
      const slowed = await Promise.all(
        nodes.map(({ pid }) => slowFsyncs(pid, { delayMs: SLOW_FSYNC_MS })),
      );
      return {
        what: `slow fsyncs: ${idsOf(nodes)}`,
        async end() {
          for (const it of slowed) await it[Symbol.asyncDispose]();
        },
      };
    },
  },
  {
    name: "io-error",
    doc: "the fsyncs of one node fail, which makes it exit",
    needs: ["strace"],
    async begin(context) {
      const nodes = someNodes(context, "one").filter(({ running }) => running);
      for (const node of nodes) node.expectExit();
      const failing = await Promise.all(nodes.map(({ pid }) => failFsyncs(pid)));
      return {
        what: `EIO: ${idsOf(nodes)}`,
        // A restart reopens the data directory, which resolves any uncertainty, even if nothing was
        // written.
        down: nodes,
        async end() {
          for (const it of failing) await it[Symbol.asyncDispose]();
        },
      };
    },
  },
  {
    name: "disk-full",
    doc: "the disk of one node is full or nearly full",
    needs: ["loop disks"],
    begin(context) {
      const nodes = someNodes(context, "one");
      const leaveBytes = LEAVE_BYTES[context.rng.below(LEAVE_BYTES.length)] ?? 0;
      for (const node of nodes) diskOf(context, node).fill({ leaveBytes });
      return {
        what: `${leaveBytes} bytes of disk left: ${idsOf(nodes)}`,
        end() {
          for (const node of nodes) diskOf(context, node).free();
        },
      };
    },
  },
  {
    name: "swap",
    doc: "two nodes are started on each other's data directories, which they must reject",
    needs: [],
    async begin(context) {
      // A node that is down may have no directory, because the fault before may have wiped it.
      const running = context.nodes.filter((node) => node.running);
      const [one, other] = shuffled(running, context.rng);
      if (one === undefined || other === undefined) return { what: "swapped: nobody", end() {} };
      const pair = [one, other];
      for (const node of pair) await node.kill();
      await swapDirectories(one.data, other.data);
      for (const node of pair) {
        node.start();
        node.expectExit();
      }
      for (const node of pair) {
        if (await becomesReady(node)) {
          throw new Error(
            `${node.id} serves another node's directory\n${node.log().slice(-LOG_TAIL)}`,
          );
        }
      }
      return {
        what: `swapped: ${idsOf(pair)}`,
        down: pair,
        async end() {
          for (const node of pair) await node.kill();
          await swapDirectories(one.data, other.data);
        },
      };
    },
  },
];

/** Whether a started node becomes ready rather than exiting. */
function becomesReady(node: ClusterNode): Promise<boolean> {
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
