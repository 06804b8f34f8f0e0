import { withId } from "../../core/resync/directory-history.ts";
import type { AcceptedLoss, ResyncEntry } from "./resync-entry.ts";

/**
 * The state machine that decides whether a data directory may serve reads. It is pure: `ResyncState` feeds it events and
 * does the I/O.
 *
 * ```
 * unconfirmed ── confirmation-started ──▶ confirming ── confirmed ──▶ in-sync
 *      │      ◀── confirmation-ended ───      │                        │   ▲
 *      │                                      │           contradicted │   │ partition-copied
 *      │ contradicted            contradicted │    (inherited only)    ▼   │ (the last one)
 *      └──────────────────────────────────────┴──────────────────────▶ copying
 * ```
 *
 * Peers remember the id and the progress of this node's data directory. They confirm a new directory if they remember
 * no other, and contradict one that lacks what they remember. The phase follows from `entry.cause`:
 *
 * | `cause`   | Phase                                                               |
 * | --------- | ------------------------------------------------------------------- |
 * | `new`     | `unconfirmed`; `confirming` while the confirmation is being written |
 * | `lost`    | `copying`                                                           |
 * | undefined | `in-sync`                                                           |
 */
export interface MachineState {
  readonly phase: ResyncPhase;
  readonly identity: DirectoryIdentity;
  /**
   * Increases whenever the partitions copied so far must be copied again. The copy of a partition counts only in the
   * generation in which it started.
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

type DirectoryIdentity =
  /** The directory id comes from an earlier run. If a peer contradicts it, the directory was rolled back or copied. */
  | "inherited"
  /** The id was generated in this run, which already accounts for everything that peers remember of earlier runs. */
  | "fresh";

export type ResyncEvent =
  | { readonly kind: "confirmation-started" }
  | { readonly kind: "confirmed" }
  /** The write of the confirmation has finished, successfully or not. */
  | { readonly kind: "confirmation-ended" }
  | { readonly kind: "partition-copied"; readonly partition: number }
  /** The cluster configuration has changed so that earlier copies of these partitions may be incomplete. */
  | { readonly kind: "copies-outdated"; readonly partitions: readonly number[] }
  /**
   * A peer is up for the first time since the operator accepted the data loss (`--accept-data-loss`). The resync may
   * then end without the peers that are lost, but no longer without this one.
   */
  | { readonly kind: "survivor-found"; readonly peer: string }
  | Contradiction;

/** A peer remembers a different or a more advanced data directory of this node, which proves a data loss. */
interface Contradiction {
  readonly kind: "contradicted";
  /** The directory ids that the peer remembers. */
  readonly rememberedIds: readonly string[];
  readonly ownId: string;
  readonly allPartitions: readonly number[];
  /** Set if `--accept-data-loss` covers this loss. An earlier acceptance may have been for a different one. */
  readonly acceptedLoss?: AcceptedLoss | undefined;
}

export function initialState(entry: ResyncEntry, identity: DirectoryIdentity): MachineState {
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
  // The directory is either new, with all partitions missing already, or this run has handled its loss. So nothing that
  // was copied must be copied again. A new directory only learns that it replaces a lost one.
  if (identity === "fresh") {
    const cause = awaitsConfirmation(state) ? "lost" : entry.cause;
    // `renamed` holds this directory's progress under the ids that `--accept-data-loss` replaced, to detect a rollback
    // of the data from then. That data is no longer trusted, so there is nothing left to detect.
    const { renamed: _distrusted, ...rest } = entry;
    return withEntry(state, { ...rest, cause, predecessors });
  }
  return {
    // The directory was rolled back or copied. It gets a new id, and every partition is copied again.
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
