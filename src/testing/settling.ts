// The waits that let a test do without sleeps. They skip the cluster's time, but no further than they must.
import { LATE_PEER } from "../core/membership/failure-detector.ts";
import type { Node } from "../node/wiring/node.ts";
import { DEFAULTS } from "../simulation/machine.ts";
import type { MemoryNode, World } from "./memory-node.ts";
import { SKIP_MS_MAX, until, type ClusterTime } from "./cluster-time.ts";

/** Two wall clocks are each read in whole milliseconds, and not at the same instant. */
const CLOCK_TOLERANCE_MS = 5;
const POLL_MS = 50;

/**
 * Resolves when each running node has caught up with every peer that it can reach: it counts the peer towards quorums,
 * and has measured the peer's current clock.
 */
export async function settle(members: readonly MemoryNode[], world: World): Promise<void> {
  const running = members.filter(({ state }) => state === "running");
  // A node gives up a connection on which a response takes longer.
  const reaches = (from: MemoryNode, to: MemoryNode): boolean =>
    world.links.roundTripMs(from.id, to.id) < DEFAULTS.peerSilenceMs;
  const isSettled = (from: MemoryNode, to: MemoryNode): boolean => {
    // A rebalance may end meanwhile, and a node that was cut off may not know of a join.
    if (!from.knows(to.id) || !to.knows(from.id) || !from.knows(from.id) || !to.knows(to.id))
      return true;
    const view = from.node?.member(to.id);
    if (view?.clockOffset === undefined) return false;
    const { offsetMs, errorMs } = view.clockOffset;
    const trueOffsetMs = to.wallOffsetMs - from.wallOffsetMs;
    if (Math.abs(offsetMs - trueOffsetMs) > errorMs + CLOCK_TOLERANCE_MS) return false;
    // A peer counts only once it has sent a heartbeat of its own.
    if (!reaches(to, from)) return true;
    const { state } = view;
    return state.kind === "connected" || (state.kind === "suspect" && state.reason === LATE_PEER);
  };
  let pending = running
    .flatMap((from) => running.map((to) => [from, to] as const))
    .filter(([from, to]) => from !== to && reaches(from, to));
  await world.time.drain();
  await world.time.skipWhile(() => {
    // Each pair has to settle only once, because a slow link is suspected again and again.
    pending = pending.filter(([from, to]) => !isSettled(from, to));
    return pending.length > 0;
  });
  await world.time.drain();
}

/** Why these members, which all run without faults, are not yet as ready as those of a new cluster; undefined if they are. */
export function unreadiness(members: readonly MemoryNode[]): string | undefined {
  const versions = new Set(members.map(({ clusterConfig }) => clusterConfig?.version));
  for (const { id, node } of members) {
    if (node === undefined) return `${id} is stopped`;
    const { buckets, layout, votedSince, voters } = node.clusterConfig;
    if (node.memberStatus.resync !== undefined) return `${id} has not finished its resync`;
    if (!node.canCoordinate) return `${id} has no configuration lease`;
    if (node.clockProblem !== undefined) return `the clock of ${id} is skewed`;
    if (layout.transfer !== undefined || node.memberStatus.isTransferring)
      return "the rebalance has not finished";
    // While `votedSince` is set, a change needs every member, not a majority.
    if (votedSince !== undefined || voters?.size !== members.length)
      return "the voters are still changing";
    // A new N needs a rebalance, and a new R or W may need a repair.
    for (const [name, { next, transition }] of buckets)
      if (next !== undefined || transition !== undefined)
        return `the bucket ${name} is still changing`;
  }
  // A change is done once a majority has it, but a test may cut off the others at once.
  return versions.size > 1 ? "the members have different configurations" : undefined;
}

/** Does what `kv repair` does: has every member compare itself with its peers, until none lacks a write. */
export async function converge(node: Node, time: ClusterTime): Promise<void> {
  const limit = time.now() + SKIP_MS_MAX;
  await time.drain();
  await until(time, node.convergence("repair"));
  for (;;) {
    await time.drain();
    const { members } = await until(time, node.convergence("show"));
    const isRunning = members.some(({ repair }) => repair?.running === true);
    const open = members.filter(({ state }) => state !== "verified");
    if (!isRunning && open.length === 0) return;
    if (time.now() > limit) {
      const reasons = open.map((member) => `; ${member.node}: ${member.reason}`).join("");
      throw new Error(`the replicas did not converge within ${SKIP_MS_MAX} ms${reasons}`);
    }
    await time.jump(POLL_MS);
    if (!isRunning) await until(time, node.convergence("repair"));
  }
}
