import { isSameLeader, leaderOf } from "../../../../client/leases/leader.ts";
import type { Found, ReadResult } from "../../../../client/responses/reading.ts";
import { WriteConflict } from "../write/write.ts";

/** Each try fails only if a renewal comes between the read and the delete. */
const TRIES_MAX = 5;

/**
 * Deletes a lock only while it has the holder that the user saw. A condition on the ETag alone would fail after that
 * holder's next renewal.
 *
 * @param remove deletes the key if it still has this version, and otherwise throws WriteConflict
 */
export async function forceRelease(
  seen: Found,
  remove: (version: ReadResult) => Promise<void>,
): Promise<void> {
  let version: ReadResult = seen;
  for (let tries = 1; ; tries += 1) {
    try {
      return await remove(version);
    } catch (error) {
      if (!(error instanceof WriteConflict) || tries === TRIES_MAX) throw error;
      version = error.now;
      if (version.kind === "absent") return;
      if (!isSameLeader(leaderOf(seen), leaderOf(version))) {
        throw new Error("The lock has another holder now, which keeps it.", { cause: error });
      }
    }
  }
}
