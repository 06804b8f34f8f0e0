/** Something that somebody does to the cluster. Nodes have their numbers, from 1. */
export type Step =
  | { readonly kind: "read" | "write"; readonly node: number }
  | { readonly kind: NodeAction; readonly node: number }
  | { readonly kind: LinkAction; readonly nodes: readonly [number, number] }
  /** The wall clock of the node is set so many milliseconds ahead of the right time. */
  | { readonly kind: "clock"; readonly node: number; readonly aheadMs: number }
  /** From now on clients ask for these sizes. */
  | { readonly kind: "sizes"; readonly r: number; readonly w: number }
  /** Clients read and write by themselves, or stop doing so. */
  | { readonly kind: "crowd"; readonly isRunning: boolean };

/** `break`: the disk is lost, and the process with it. */
export type NodeAction = "pause" | "resume" | "kill" | "start" | "break";
export type LinkAction = "cut" | "join";

/** A step, and the moment at which it was taken, in whole milliseconds since the run began. */
export interface Taken {
  readonly atMs: number;
  readonly step: Step;
  /** For how long nothing had been under way; undefined: something was. */
  readonly idleMs?: number | undefined;
}

export const NODE_ACTIONS: readonly NodeAction[] = ["pause", "resume", "kill", "start", "break"];
export const AHEAD_MS_MAX = 3_600_000;
