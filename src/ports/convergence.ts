import type { NodeId } from "../core/ids.ts";

/** What a member knows from comparing its Merkle trees with those of its peers. */
export interface ConvergenceView {
  /** `disabled`: rounds run only on request. `building`: some trees are being rebuilt from the records. */
  readonly state: "disabled" | "building" | "idle" | "running";
  /** The number of rounds since the process started. */
  readonly completedRound: number;
  /** Of the running round, or else the last one. It counts each partition once for each peer. */
  readonly progress: {
    readonly done: number;
    readonly total: number;
    readonly repairedKeys: number;
  };
  /** Since the process started. */
  readonly repairedKeysTotal: number;
  /** This member has found writes that it missed, and may not have all of them yet. */
  readonly isBehind: boolean;
  readonly peers: readonly PeerConvergence[];
}

export interface PeerConvergence {
  readonly id: NodeId;
  /**
   * Of the last exchange. `incomplete`: one side was resyncing or building trees,
   * or a request or a repair failed.
   */
  readonly result: "unknown" | "verified" | "unreachable" | "incomplete";
  /** This member has everything that the peer had at this time, in Unix milliseconds. */
  readonly verifiedAtMs: number | undefined;
}
