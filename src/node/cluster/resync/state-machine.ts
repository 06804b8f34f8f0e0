import { withId } from "../../../core/resync/directory-history.ts";
import type { AcceptedLoss, ResyncEntry } from "./resync-entry.ts";

/**
 * The state machine that decides whether a data directory may serve reads. It is pure: `ResyncState` feeds it events
 * and does the I/O.
 *
 * ```
 * unconfirmed ── confirmation-started ──▶ confirming ── confirmed ──▶ in-sync
 *      │      ◀── confirmation-ended ───      │                        │   ▲
 *      │                                      │           contradicted │   │ partition-copied
 *      │ contradicted            contradicted │    (inherited only)    ▼   │ (the last one)
 *      └──────────────────────────────────────┴──────────────────────▶ copying
 * ```
 *
 * `confirmation-ended` leads back only if the write failed. Events that keep the phase are not shown.
 *
 * Peers remember the id and the progress (committed batches) of this node's data directory. They confirm a new
 * directory if they remember no other, and contradict one that lacks what they remember. The phase follows from
 * `entry.cause`, the reason why partitions are missing:
 *
 * | `cause`   | Phase                                                               |
 * | --------- | ------------------------------------------------------------------- |
 * | `new`     | `unconfirmed`; `confirming` while the confirmation is being written |
 * | `lost`    | `copying`                                                           |
 * | undefined | `in-sync`                                                           |
 */
export interface MachineState {
  readonly phase: ResyncPhase;
  readonly identity: IdOrigin;
  /**
   * Increases whenever finished or running copies may be incomplete. `ResyncState` ignores a partition's copy that
   * started in an earlier generation.
   */
  readonly generation: number;
  /** The part of the state that survives a restart. */
  readonly entry: ResyncEntry;
}

type ResyncPhase =
  /** The data directory is new. Peers have yet to confirm that it does not replace one that was lost. */
  | "unconfirmed"
  /** The peers have confirmed it, and that result is being written to disk. No partition is served yet. */
  | "confirming"
  /** Acknowledged writes may be missing. The partitions in `entry.missing` are being copied from other replicas. */
  | "copying"
  /** No partition is known to lack an acknowledged write. */
  | "in-sync";

type IdOrigin =
  /** The directory id comes from an earlier run. A contradiction then means a rollback or a clone of the directory. */
  | "inherited"
  /** This run generated the id, and marked all partitions as missing: the directory is new, or was contradicted. */
  | "fresh";

export type ResyncEvent =
  | { readonly kind: "confirmation-started" }
  | { readonly kind: "confirmed" }
  /** The write of the confirmation has finished, successfully or not. */
  | { readonly kind: "confirmation-ended" }
  | { readonly kind: "partition-copied"; readonly partition: number }
  /** New buckets or replicas may have made the copies of these partitions incomplete. Never sent in `in-sync`. */
  | { readonly kind: "copies-outdated"; readonly partitions: readonly number[] }
  /**
   * After `--accept-data-loss`, a resync may skip peers that are down. This peer has been up since, so it has survived,
   * and the resync must copy from it.
   */
  | { readonly kind: "survivor-found"; readonly peer: string }
  /** `--accept-data-loss` has turned out to count. The directory gives up `ownId` for one that claims the vote. */
  | { readonly kind: "loss-accepted"; readonly ownId: string; readonly acceptedLoss: AcceptedLoss }
  | Contradiction;

/** A peer remembers a different or a more advanced data directory of this node, which proves a data loss. */
interface Contradiction {
  readonly kind: "contradicted";
  readonly rememberedIds: readonly string[];
  readonly ownId: string;
  readonly allPartitions: readonly number[];
  /** Set if `--accept-data-loss` covers this loss. An earlier acceptance may have been for a different one. */
  readonly acceptedLoss?: AcceptedLoss | undefined;
}

export function initialState(entry: ResyncEntry, identity: IdOrigin): MachineState {
  return { phase: phaseOf(entry), identity, generation: 0, entry };
}

/** `entry` of the result is a new object if, and only if, the event may have changed it. */
export function nextState(state: MachineState, event: ResyncEvent): MachineState {
  const { entry, generation, phase } = state;
  switch (event.kind) {
    case "confirmation-started":
      return { ...state, phase: "confirming" };
    case "confirmed":
      return withEntry(state, { ...entry, cause: undefined, missing: [] });
    case "confirmation-ended":
      return phase === "confirming" ? { ...state, phase: "unconfirmed" } : state;
    case "partition-copied": {
      const missing = entry.missing.filter((partition) => partition !== event.partition);
      if (missing.length > 0) return withEntry(state, { ...entry, missing });
      // The resync is complete. The operator's acceptance covered only this loss, so it is dropped.
      const { acceptedLoss: _ended, ...rest } = entry;
      return withEntry(state, { ...rest, cause: undefined, missing });
    }
    case "survivor-found": {
      const survivors = [...(entry.acceptedLoss?.survivors ?? []), event.peer];
      return withEntry(state, { ...entry, acceptedLoss: { survivors } });
    }
    case "loss-accepted": {
      const { acceptedLoss, ownId } = event;
      const predecessors = withId(entry.predecessors, ownId);
      return withEntry(state, { ...entry, cause: "lost", predecessors, acceptedLoss });
    }
    case "copies-outdated": {
      const partitions = new Set([...entry.missing, ...event.partitions]);
      const missing = [...partitions].toSorted((a, b) => a - b);
      return withEntry({ ...state, generation: generation + 1 }, { ...entry, missing });
    }
    case "contradicted":
      return afterContradiction(state, event);
  }
}

/** Whether it is still unknown if the data directory replaces one that was lost. */
export function awaitsConfirmation({ phase }: MachineState): boolean {
  return phase === "unconfirmed" || phase === "confirming";
}

function afterContradiction(state: MachineState, event: Contradiction): MachineState {
  const { entry, generation, identity } = state;
  // `predecessors` are the ids of the directories that this one replaces. Keep all of them: a peer whose own disk was
  // rolled back may report an older one later.
  const predecessors = event.rememberedIds.reduce(withId, entry.predecessors);
  // This run has already marked all partitions as missing once, so its copies stay valid. A new directory only learns
  // that it replaces a lost one.
  if (identity === "fresh") {
    const cause = awaitsConfirmation(state) ? "lost" : entry.cause;
    // `--accept-data-loss` keeps the data under a new id, and `renamed` serves to detect a later rollback of that data.
    // With a fresh id, every partition is copied anyway, so there is nothing left to detect.
    const { renamed: _obsolete, ...rest } = entry;
    return withEntry(state, { ...rest, cause, predecessors });
  }
  return {
    // The directory was rolled back or cloned. The caller gives it a new id, and every partition is copied again.
    phase: "copying",
    identity: "fresh",
    generation: generation + 1,
    entry: {
      cause: "lost",
      missing: event.allPartitions,
      predecessors: withId(predecessors, event.ownId),
      acceptedLoss: event.acceptedLoss,
    },
  };
}

function withEntry(state: MachineState, entry: ResyncEntry): MachineState {
  const isStillConfirming = state.phase === "confirming" && entry.cause === "new";
  return { ...state, phase: isStillConfirming ? "confirming" : phaseOf(entry), entry };
}

function phaseOf({ cause }: ResyncEntry): ResyncPhase {
  if (cause === undefined) return "in-sync";
  return cause === "new" ? "unconfirmed" : "copying";
}
