import type { User } from "../access/users.ts";
import { KvError } from "../errors.ts";
import type { HlcTimestamp } from "../hlc.ts";
import { isExpired } from "../version/version.ts";
import type { Mirror } from "./mirror.ts";
import type { KeyedRecord, SiteState } from "./site-messages.ts";

// A mirror sends records as they are stored, with their expired values, because the other site expires them by its own
// clock. That site is an ordinary reader here, and no other reader may see those values. So each site finds out which
// user the other is:
//
// 1. East polls west, whose response names the user that east's token stands for. East stores it as `userAtPeer`.
// 2. West polls east, at the URLs that its operator gave, and stores east's `userAtPeer` as `peerUser`.

/** Takes both steps with the response to a poll. @returns `local` if it has no news */
export function withUsers(local: Mirror, { mirror: peer, requester }: SiteState): Mirror {
  const userAtPeer = requester ?? local.userAtPeer;
  const peerUser = (peer.peerId === local.id ? peer.userAtPeer : undefined) ?? local.peerUser;
  const isNews = userAtPeer !== local.userAtPeer || peerUser !== local.peerUser;
  return isNews ? { ...local, userAtPeer, peerUser } : local;
}

interface Reading {
  readonly mirror: Mirror;
  readonly user: Pick<User, "name" | "role">;
  readonly now: HlcTimestamp;
}

/**
 * Refuses the whole page, because the peer would take a record that is left out for one that it has.
 *
 * @throws KvError `forbidden` if the records have an expired value that this user may not see
 */
export function checkExpiredValues(
  records: readonly KeyedRecord[],
  { mirror, now, user }: Reading,
): void {
  if (user.role === "operator" || user.name === mirror.peerUser) return;
  const hasExpired = records.some(({ record }) =>
    record.versions.some((version) => version.content !== undefined && isExpired(version, now)),
  );
  if (!hasExpired) return;
  const detail = `these records have expired values, which only the mirror's other site may fetch. User '${user.name}' counts as that site once this one has polled it; if it should, see 'kv mirror status' here`;
  throw new KvError("forbidden", detail);
}
