export const FAULT_KINDS = ["partition", "kill", "pause", "kill-worker"] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];
/** `overload` comes from the driver instead of the nemesis, and only on request. */
export const TEST_FAULTS = [...FAULT_KINDS, "overload"] as const;
export type TestFault = (typeof TEST_FAULTS)[number];

/** The action that undoes each fault. A node replaces its workers by itself. */
export const INVERSES = {
  partition: "heal",
  kill: "start",
  pause: "resume",
  "kill-worker": undefined,
} as const;
export type Action = FaultKind | NonNullable<(typeof INVERSES)[FaultKind]>;

/** How faults reach one kind of cluster. */
export interface FaultActions {
  readonly nodes: readonly string[];
  readonly faults: readonly FaultKind[];
  /** The client URL of each node, if the nemesis knows them. */
  readonly endpoints?: readonly string[];
  /** Ends within a time limit. An inverse also succeeds if its fault is not active. @throws NemesisError */
  perform(action: Action, node: string): Promise<void>;
}

export class NemesisError extends Error {
  override readonly name: string = "NemesisError";
}

/** The nemesis cannot be used as given. No fault was injected. */
export class InvalidNemesis extends NemesisError {
  override readonly name = "InvalidNemesis";
}
