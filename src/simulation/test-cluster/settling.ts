// The waits that let a test do without sleeps. They skip the cluster's time, but no further than they must.
import { LATE_PEER } from "../../core/membership/failure-detector.ts";
import type { Node } from "../../node/wiring/node.ts";
import { DEFAULTS } from "../machine.ts";
import type { MemoryNode, World } from "./memory-node.ts";
import { SKIP_MS_MAX, type SkippingTime } from "./skipping-time.ts";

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
    const view = from.node?.member(to.id);
    if (view?.clockOffset === undefined) return false;
    const { offsetMs, errorMs } = view.clockOffset;
    const trueOffsetMs = to.clockOffsetMs - from.clockOffsetMs;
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

/** Does what `kv repair` does: has every member compare itself with its peers, until none lacks a write. */
export async function converge(node: Node, time: SkippingTime): Promise<void> {
  const limit = time.now() + SKIP_MS_MAX;
  await time.drain();
  await time.until(node.convergence("repair"));
  for (;;) {
    await time.drain();
    const { members } = await time.until(node.convergence("show"));
    const isRunning = members.some(({ repair }) => repair?.running === true);
    const open = members.filter(({ state }) => state !== "verified");
    if (!isRunning && open.length === 0) return;
    if (time.now() > limit) {
      const reasons = open.map((member) => `; ${member.node}: ${member.reason}`).join("");
      throw new Error(`the replicas did not converge within ${SKIP_MS_MAX} ms${reasons}`);
    }
    await time.jump(POLL_MS);
    if (!isRunning) await time.until(node.convergence("repair"));
  }
}
