import type { PeerStatus } from "./failure-detector.ts";

/**
 * This node's view of another member's liveness. Each level includes those before it:
 * - `away`: not connected.
 * - `connected`: it can receive writes, but may be a new process whose data directory is missing acknowledged data.
 * - `answered`: it has responded to a heartbeat on this connection, so its reported state is current.
 * - `met`: it has also sent a heartbeat. Heartbeats in both directions reveal whether either node has lost data, so its
 *   responses can count towards a quorum. A peer at exactly this level has since become unresponsive.
 * - `late`: it responds, but not to every request, or not in time.
 * - `prompt`: it is likely to respond immediately.
 */
export type Liveness = "away" | "connected" | "answered" | "met" | "late" | "prompt";

/** Highest first, because most peers are at the highest level. */
const LEVELS: readonly Liveness[] = ["prompt", "late", "met", "answered", "connected", "away"];

export function isAtLeast(liveness: Liveness, level: Liveness): boolean {
  return LEVELS.indexOf(liveness) <= LEVELS.indexOf(level);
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
