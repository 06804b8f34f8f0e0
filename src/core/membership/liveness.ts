import type { PeerStatus } from "./failure-detector.ts";

/**
 * This node's view of another member's liveness. Each level includes those before it:
 * - `away`: not connected.
 * - `connected`: it can receive writes, but may be a new process whose data directory is missing acknowledged data.
 * - `answered`: it has responded to a heartbeat on this connection, so its reported state is current.
 * - `met`: it has also reported its history of this node's data directory, so the data of both nodes can count. A peer
 *   that stays at this level is currently unresponsive.
 * - `late`: it responds, but not to every request, or not in time.
 * - `prompt`: it is likely to respond immediately.
 */
export type Liveness = "away" | "connected" | "answered" | "met" | "late" | "prompt";

/** Highest first, because most peers are at the highest level. */
const STEPS: readonly Liveness[] = ["prompt", "late", "met", "answered", "connected", "away"];

export function isAtLeast(liveness: Liveness, step: Liveness): boolean {
  return STEPS.indexOf(liveness) <= STEPS.indexOf(step);
}

/** What a node has observed about another member. */
export interface LivenessSignals {
  readonly isConnected: boolean;
  /** It has responded to a heartbeat on the current connection. */
  readonly hasResponded: boolean;
  /** It has sent a heartbeat since this node was started. */
  readonly hasSentHeartbeat: boolean;
  readonly status: PeerStatus;
}

export function livenessOf({
  isConnected,
  hasResponded,
  hasSentHeartbeat,
  status,
}: LivenessSignals): Liveness {
  if (!isConnected) return "away";
  if (!hasResponded) return "connected";
  if (!hasSentHeartbeat) return "answered";
  return status === "silent" ? "met" : status;
}
