import {
  SUCCEEDED_MAX,
  type DirectoryState,
  type RememberedDirectory,
} from "../messages/heartbeat.ts";

/** A position that no data directory reaches, so the directory is contradicted whenever it returns. */
const SUPERSEDED = Number.MAX_SAFE_INTEGER;

/**
 * Updates a member's directory history with the state that it reported. For the same data directory, the maximum of
 * each number is kept. A new directory replaces it only once the member reports that it is in sync, because until then
 * the member may still need the history to detect what it lost.
 *
 * The new directory acknowledges writes during its resync, and the old one lacks them. So once the new one has committed
 * anything, the old one must not count as in sync again, as it would if its disk had only been unmounted.
 */
export function updatedHistory(
  known: RememberedDirectory | undefined,
  { directory, resynchronising }: { directory: DirectoryState; resynchronising: boolean },
): RememberedDirectory {
  if (known === undefined) return directory;
  if (known.directoryId !== directory.directoryId) {
    if (!resynchronising) return { ...directory, succeeded: idsOf(known) };
    const isUnchanged = directory.position === 0 || known.position === SUPERSEDED;
    return isUnchanged ? known : { ...known, position: SUPERSEDED };
  }
  const startEpoch = Math.max(known.startEpoch, directory.startEpoch);
  const position = Math.max(known.position, directory.position);
  const hasAdvanced = startEpoch > known.startEpoch || position > known.position;
  return hasAdvanced ? { ...known, startEpoch, position } : known;
}

/** Ids of the directory and of those before it, the newest last. */
export function idsOf({ directoryId, succeeded = [] }: RememberedDirectory): readonly string[] {
  return withId(succeeded, directoryId);
}

export function withId(ids: readonly string[], id: string): readonly string[] {
  return [...ids.filter((other) => other !== id), id].slice(-SUCCEEDED_MAX);
}

/** A data directory's position at the end of one of its runs. */
export interface EndedRun {
  readonly epoch: number;
  readonly position: number;
}

/** How far a data directory has got, in its current run and in earlier ones. */
export interface DirectoryProgress extends DirectoryState {
  readonly runs: readonly EndedRun[];
}

/**
 * Whether a peer has recorded more progress for this node than its data directory has, which means that the directory
 * was wiped, replaced, restored or rolled back. The peer's record of a run is compared with the directory's position at
 * the end of that run, because later commits prove nothing.
 *
 * @param predecessors the directories that this one is known to have replaced
 */
export function contradicts(
  remembered: DirectoryState,
  local: DirectoryProgress,
  predecessors: readonly string[],
): boolean {
  if (remembered.directoryId !== local.directoryId)
    return !predecessors.includes(remembered.directoryId);
  const { startEpoch, position } = remembered;
  if (startEpoch === local.startEpoch) return position > local.position;
  const [oldest] = local.runs;
  // Runs this old are no longer recorded, so compare with the oldest that is.
  if (oldest !== undefined && startEpoch < oldest.epoch) return position > oldest.position;
  const run = local.runs.find(({ epoch }) => epoch === startEpoch);
  return run === undefined || position > run.position;
}
