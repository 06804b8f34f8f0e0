import { SUCCEEDED_MAX } from "../messages/heartbeat.ts";
import type { DirectoryState, RememberedDirectory } from "../messages/heartbeat.ts";

/**
 * What is remembered of a member after it has announced a directory. While the directory stays the same, the
 * greatest value of each number is kept. Another directory takes its place only when the member says that it
 * lacks nothing: until then the member may still have to be told what it lost.
 */
export function remember(
  known: RememberedDirectory | undefined,
  { directory, resynchronising }: { directory: DirectoryState; resynchronising: boolean },
): RememberedDirectory {
  if (known === undefined) return directory;
  if (known.directoryId !== directory.directoryId) {
    return resynchronising ? known : { ...directory, succeeded: idsOf(known) };
  }
  const startEpoch = Math.max(known.startEpoch, directory.startEpoch);
  const position = Math.max(known.position, directory.position);
  const grows = startEpoch > known.startEpoch || position > known.position;
  return grows ? { ...known, startEpoch, position } : known;
}

/** Ids of the directory and of those before it, the newest last. */
export function idsOf({ directoryId, succeeded = [] }: RememberedDirectory): readonly string[] {
  return withId(succeeded, directoryId);
}

export function withId(ids: readonly string[], id: string): readonly string[] {
  return [...ids.filter((other) => other !== id), id].slice(-SUCCEEDED_MAX);
}

/** What a directory held when one of its runs had ended. */
export interface EndedRun {
  readonly epoch: number;
  readonly position: number;
}

/**
 * Whether a peer remembers more of a node than the node's directory has. Then the directory was wiped,
 * exchanged, restored or rolled back. What the peer heard from a run is held against what the directory had when
 * that run ended: what it has committed since proves nothing.
 *
 * `predecessors` are directories that this one is known to have succeeded.
 */
export function contradicts(
  remembered: DirectoryState,
  own: DirectoryState & { readonly runs: readonly EndedRun[] },
  predecessors: readonly string[],
): boolean {
  if (remembered.directoryId !== own.directoryId)
    return !predecessors.includes(remembered.directoryId);
  const { startEpoch, position } = remembered;
  if (startEpoch === own.startEpoch) return position > own.position;
  const [oldest] = own.runs;
  // Its runs of that time are not known any more.
  if (oldest !== undefined && startEpoch < oldest.epoch) return position > oldest.position;
  const run = own.runs.find(({ epoch }) => epoch === startEpoch);
  return run === undefined || position > run.position;
}
