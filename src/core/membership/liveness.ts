import type { PeerStatus } from "./failure-detector.ts";

/**
 * How far another member is up, as this node sees it. Each step includes those before it:
 *
 * - `away`: there is no connection to it.
 * - `connected`: it can be written to. It may be a new process on a directory that lacks what it once acknowledged.
 * - `answered`: it has answered a heartbeat on this connection, so what it says of itself can be relied on.
 * - `met`: it has also said what it remembers of this node's directory, so what either of the two holds counts.
 *   If it is no further, it is silent now.
 * - `late`: it answers, but not always, or not in time.
 * - `prompt`: it is likely to answer at once.
 */
export type Liveness = "away" | "connected" | "answered" | "met" | "late" | "prompt";

/** The highest first, because that is where peers are found as a rule. */
const STEPS: readonly Liveness[] = ["prompt", "late", "met", "answered", "connected", "away"];

export function isAtLeast(presence: Liveness, step: Liveness): boolean {
  return STEPS.indexOf(presence) <= STEPS.indexOf(step);
}

/** What a node has noticed of another member. */
export interface LivenessSignals {
  readonly isConnected: boolean;
  /** It has answered a heartbeat on the present connection. */
  readonly hasResponded: boolean;
  /** It has sent a heartbeat since this node was started. */
  readonly hasAsked: boolean;
  readonly standing: PeerStatus;
}

export function livenessOf({
  isConnected,
  hasResponded,
  hasAsked,
  standing,
}: LivenessSignals): Liveness {
  if (!isConnected) return "away";
  if (!hasResponded) return "connected";
  if (!hasAsked) return "answered";
  return standing === "silent" ? "met" : standing;
}
