import {
  forEachShare,
  idsOf,
  KILL_WORKER,
  LOCAL_FAULTS,
  type ActiveLocalFault,
  type LocalFault,
} from "../../../src/test-bench/nemesis/local-faults.ts";
import type { Share } from "../../../src/test-bench/nemesis/shares.ts";
import { diskOf, someNodes, type Fault, type FaultContext } from "./fault.ts";
import { failFsyncs, slowFsyncs } from "./fsync.ts";
import { cutPower } from "./loop-disk.ts";

const SLOW_FSYNC_MS = 50;
/** What a full disk has left: nothing at all, or less than the watermark of a node. */
const LEAVE_BYTES = [0, 4 * 1024 * 1024] as const;

async function kill(context: FaultContext, share: Share): Promise<ActiveLocalFault> {
  const nodes = someNodes(context, share);
  await Promise.all(nodes.map((node) => node.kill()));
  return { what: `kill -9, ${share}: ${idsOf(nodes)}`, down: nodes, end() {} };
}

async function cut(context: FaultContext, share: Share): Promise<ActiveLocalFault> {
  const nodes = someNodes(context, share);
  await cutPower(nodes.map((node) => ({ node, disk: diskOf(context, node) })));
  return { what: `power, ${share}: ${idsOf(nodes)}`, down: nodes, end() {} };
}

function pause(context: FaultContext, share: Share): ActiveLocalFault {
  const nodes = someNodes(context, share);
  for (const node of nodes) node.pause();
  return {
    what: `SIGSTOP, ${share}: ${idsOf(nodes)}`,
    end() {
      for (const node of nodes) node.resume();
    },
  };
}

function needing(
  needs: Fault["needs"],
  faults: readonly LocalFault<FaultContext>[],
): readonly Fault[] {
  return faults.map((fault) => ({ ...fault, needs }));
}

export const NODE_FAULTS: readonly Fault[] = [
  ...needing(
    [],
    [
      ...forEachShare("kill", "processes are killed", kill),
      ...forEachShare("pause", "processes are paused and later resumed", pause),
      KILL_WORKER,
      ...LOCAL_FAULTS,
    ],
  ),
  ...needing(["loop disks"], forEachShare("power", "machines lose power", cut)),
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
];
