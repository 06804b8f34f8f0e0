import {
  SUCCEEDED_MAX,
  type DirectoryState,
  type RememberedDirectory,
} from "../messages/heartbeat.ts";

// The rules by which a node's peers detect that its data directory has lost data. A directory's state has three parts:
// a random id, an incarnation that grows with every start, and a commit position that counts the batches synced to
// disk. Each peer keeps the most advanced state that the node has reported, the node's directory history
// (`updatedHistory`), and sends it back in heartbeats. The node compares that with its directory (`contradicts`).
//
// What must hold: a directory that lacks something that a peer has seen is contradicted, however much it has committed
// since. Comparing current positions is not enough. Say n1 reaches position 900 in incarnation 7, and is restored from
// a copy taken at position 500. It starts in incarnation 12, and commits up to position 950 before n2 returns and
// reports (7, 900). 950 is above 900, yet 400 batches are gone. So a directory lists the position at which each of its
// runs ended. Here incarnation 7 ended at 500, which reveals the loss, and n1 resyncs.

/** A position that no data directory reaches, so the directory is contradicted whenever it returns. */
const SUPERSEDED = Number.MAX_SAFE_INTEGER;

/**
 * A member's directory history after it has reported `directory`. For the same data directory, the maximum of each
 * number is kept. A new directory replaces the old one only once the member reports that it is in sync. Until then the
 * member may crash before it has stored the need to resync, and must be contradicted again.
 *
 * The new directory acknowledges writes during its resync, and the old one lacks them. So once the new one
 * reports a commit, the old one gets the position `SUPERSEDED`. If it returns, for example because its disk was only
 * unmounted, it must resync too.
 */
export function updatedHistory(
  known: RememberedDirectory | undefined,
  { directory, resynchronising }: { directory: DirectoryState; resynchronising: boolean },
): RememberedDirectory {
  if (known === undefined) return directory;
  if (known.directoryId !== directory.directoryId) {
    // `succeeded` lists the ids of the directories that this one has replaced.
    if (!resynchronising) return { ...directory, succeeded: directoryIdsOf(known) };
    const isUnchanged = directory.position === 0 || known.position === SUPERSEDED;
    return isUnchanged ? known : { ...known, position: SUPERSEDED };
  }
  const startEpoch = Math.max(known.startEpoch, directory.startEpoch);
  const position = Math.max(known.position, directory.position);
  const hasAdvanced = startEpoch > known.startEpoch || position > known.position;
  return hasAdvanced ? { ...known, startEpoch, position } : known;
}

/** Whether the directory never left its probation (`node/cluster/resync/probation.ts`), and so has acknowledged nothing. */
export function isUnused({ position, succeeded }: RememberedDirectory): boolean {
  return position === 0 && succeeded === undefined;
}

export function isSuperseded({ position }: DirectoryState): boolean {
  return position === SUPERSEDED;
}

/** Whether a peer with this history contradicts every directory that the node had before `directoryId`. */
export function excludesPredecessors(
  history: RememberedDirectory | undefined,
  directoryId: string | undefined,
): boolean {
  if (history === undefined) return false;
  return history.directoryId === directoryId ? !isUnused(history) : isSuperseded(history);
}

/** Ids of the directory and of those before it, the newest last. */
export function directoryIdsOf({
  directoryId,
  succeeded = [],
}: RememberedDirectory): readonly string[] {
  return withId(succeeded, directoryId);
}

/** Appends the id, or moves it to the end. Only the newest `SUCCEEDED_MAX` ids are kept. */
export function withId(ids: readonly string[], id: string): readonly string[] {
  return [...ids.filter((other) => other !== id), id].slice(-SUCCEEDED_MAX);
}

/** A data directory's position at the end of one of its runs. */
export interface EndedRun {
  /** The run's incarnation, under its stored name. */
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
  // An unlisted incarnation is a run that this copy of the directory never had.
  return run === undefined || position > run.position;
}
