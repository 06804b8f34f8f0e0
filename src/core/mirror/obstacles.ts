import { isWritable, type Mirror } from "./mirror.ts";
import { restoreProblem } from "./restore.ts";

// Explains to an operator why a mirror does not replicate, and which commands fix that.
//
// `local` is this site's state of the mirror, and `peer` the other site's. Two phases matter here:
//
// - `joining`: the site is asking the other one for a new copy.
// - `diverged`: the site may have writes that the other one lacks, and is read-only until it is reseeded.
//
// A reseed deletes keys, so it is not advised if neither site recognises the other (`recognisesPeer`): the peer may be
// a rebuilt, empty cluster.

export const LOST_SITE_DOC = "'Replace a lost site' in docs/operate/failover.md";
/** The start of the message for a joining site whose source is paired with a third site. */
export const SOURCE_IS_TAKEN = "the peer's mirror already follows another site";

/**
 * Whether `local` recognises `peer` as its partner, whichever way the data flows. The reverse need not hold. A state's
 * `id` is random, and changes if the mirror is removed and added again. Its `site` names the cluster's bucket, and
 * stays. `peerId` and `peerSite` are those of the partner when they were paired.
 */
export function recognisesPeer(local: Mirror, peer: Mirror): boolean {
  return local.peerId === peer.id || (local.peerSite !== undefined && local.peerSite === peer.site);
}

/**
 * Why the two states keep records from flowing until an operator acts. The first obstacle that applies is reported,
 * in this order: a restore, a wrong peer, the phases, discarded tombstones, an outdated pairing, two sources.
 *
 * @param peer undefined if the peer's state is not known
 * @returns undefined if no operator is needed
 */
export function obstacleOf(
  bucket: string,
  local: Mirror,
  peer: Mirror | undefined,
): string | undefined {
  const restoreOrWrongPeer =
    restoreProblem(bucket, local, peer) ?? (peer && wrongPeerProblem(bucket, local, peer));
  if (restoreOrWrongPeer !== undefined) return restoreOrWrongPeer;
  const reseed = reseedAdvice(bucket);
  if (local.phase === "diverged")
    return `this site may have writes that the peer lacks; ${reseed} here to save them and follow the peer, or 'kv mirror rm ${bucket} --yes' to continue without it`;
  if (local.phase === "joining" && peer?.id === local.peerId) {
    // This site's join completes by itself, unless the source is paired with a third site.
    const isBlocked = peer !== undefined && isPairedElsewhere(peer, local);
    return isBlocked ? pairedElsewhereText(bucket, peer) : undefined;
  }
  // If the peer's join is blocked, the branch above reports that at the peer.
  if (peer?.phase === "joining") return undefined;
  if (peer?.phase === "diverged") return `the peer has diverged; ${reseed} there`;
  if (local.isDetached || peer?.isDetached === true) return detachedText(bucket, local, peer);
  return peer && pairingProblem(bucket, local, peer);
}

/** The peer's address leads to this cluster itself, or to a mirror that this site does not know. */
function wrongPeerProblem(bucket: string, local: Mirror, peer: Mirror): string | undefined {
  if (peer.id === local.id) return "the peer's address is this cluster's own";
  if (peer.peerId === local.id || recognisesPeer(local, peer)) return undefined;
  // If the peer recognises this `site`, although no `id` matches, the mirror was added again here.
  if (recognisesPeer(peer, local)) return readdedText(bucket, peer, "there");
  return unrelatedPeerText(bucket, local);
}

/** A site keeps tombstones until the other one has them. If they take too much space, it discards them (detaches). */
function detachedText(bucket: string, local: Mirror, peer: Mirror | undefined): string {
  const site = local.isDetached ? "this site" : "the peer";
  const other = local.isDetached ? "there" : "here";
  const isEither = local.isDetached && peer?.isDetached;
  const twoWay = isEither ? "at one of the sites" : other;
  const where = local.role === "two-way" ? twoWay : "at the target";
  return `${site} has discarded tombstones that the other one lacks; ${reseedAdvice(bucket)} ${where}`;
}

/** The sites belong together, but one no longer names the other's current `id`, or both are sources. */
function pairingProblem(bucket: string, local: Mirror, peer: Mirror): string | undefined {
  if (local.peerId !== peer.id) return readdedText(bucket, local, "here");
  if (peer.peerId !== local.id)
    return `the peer's mirror no longer follows this site; its peer is ${peer.peerUrls.join(", ")}. To continue without it, run 'kv mirror rm ${bucket} --yes' here, which keeps the keys`;
  // Every promotion raises the epoch. With equal epochs, neither source supersedes the other.
  if (local.role === "source" && peer.role === "source" && local.epoch === peer.epoch)
    return `both sites were promoted; ${reseedAdvice(bucket)} at the one that should follow`;
  return undefined;
}

/** Whether the source was last paired with a site other than the joining one. */
export function isPairedElsewhere(source: Mirror, joining: Mirror): boolean {
  return source.peerId !== undefined && !recognisesPeer(source, joining);
}

export function pairedElsewhereText(bucket: string, source: Mirror): string {
  return `${SOURCE_IS_TAKEN} (${source.peerUrls.join(", ")}), and a bucket has only one mirror. If this cluster replaces that site, run 'kv mirror set ${bucket} --peer URLS' at the peer, with this site's URLs`;
}

/** For a peer that is not the origin of this copy. None of these commands deletes a key. */
export function unrelatedPeerText(bucket: string, local: Mirror): string {
  const twoWay = local.role === "two-way" ? " --two-way" : "";
  const [rm, add] = [`'kv mirror rm ${bucket} --yes'`, `kv mirror add ${bucket}`];
  if (local.peerId === undefined)
    return `the peer's mirror was not added from this site, so the peer may have the only copy of its keys. Check the address; then run ${rm} and '${add} --from URLS${twoWay}' at the site that lacks the data (${LOST_SITE_DOC})`;
  // A read-only site must first become writable: by a promotion if it is a one-way site with a complete copy, and
  // otherwise by adding the mirror again. `completeUpToMs` is set once a copy has been complete.
  const hasCopy = local.role === "source" || local.completeUpToMs !== undefined;
  const makeWritable =
    local.role !== "two-way" && local.phase !== "joining" && hasCopy
      ? `'kv mirror promote ${bucket} --force --yes'`
      : `${rm} and '${add} --to ${local.peerUrls.join(",")}${twoWay}'`;
  const stepsHere = isWritable(local) ? "" : `${makeWritable} here, and then `;
  return `the peer is not the site that this copy came from, so this may be the only copy. Check the address. If the peer was rebuilt, run ${stepsHere}${rm} and '${add} --from URLS${twoWay}' there (${LOST_SITE_DOC})`;
}

/**
 * For a mirror that was removed and added again at one site.
 *
 * @param kept the state at the other site, which kept its mirror
 */
export function readdedText(bucket: string, kept: Mirror, keptAt: "here" | "there"): string {
  const cause = `the mirror was removed and added again ${keptAt === "here" ? "at the peer" : "here"}`;
  return kept.role === "source" && isWritable(kept)
    ? `${cause}, and both sites accept writes; run 'kv mirror rm ${bucket} --yes' and 'kv mirror add ${bucket} --from URLS' at the one that should follow`
    : `${cause}; ${reseedAdvice(bucket)} ${keptAt}`;
}

export function reseedAdvice(bucket: string): string {
  return `run 'kv mirror reseed ${bucket} --save FILE --yes'`;
}
