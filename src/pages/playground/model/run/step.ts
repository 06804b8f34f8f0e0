/** A user action on the cluster. Nodes are numbered from 1. */
export type Step =
  | { readonly kind: "read" | "write"; readonly node: number }
  | { readonly kind: NodeAction; readonly node: number }
  | { readonly kind: LinkAction; readonly nodes: readonly [number, number] }
  /** Sets the node's wall clock this many milliseconds ahead. */
  | { readonly kind: "clock"; readonly node: number; readonly aheadMs: number }
  /** Sets the R and W of later requests. */
  | { readonly kind: "sizes"; readonly r: number; readonly w: number }
  /** Starts or stops the random workload. */
  | { readonly kind: "crowd"; readonly isRunning: boolean };

/** `break` loses the disk and kills the process. */
export type NodeAction = "pause" | "resume" | "kill" | "start" | "break";
export type LinkAction = "cut" | "join";

/** A step with its time, in whole milliseconds since the run started. */
export interface Taken {
  readonly atMs: number;
  readonly step: Step;
  /** How long the user waited after the previous step was completed; undefined if the run was busy. */
  readonly waitedMs?: number | undefined;
}

export const NODE_ACTIONS: readonly NodeAction[] = ["pause", "resume", "kill", "start", "break"];
export const AHEAD_MS_MAX = 3_600_000;
