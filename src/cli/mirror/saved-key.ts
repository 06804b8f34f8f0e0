import type { MirrorStatus } from "../../core/mirror/status.ts";
import { rowText, withExplicitExpiries, type Content } from "../rows/row.ts";
import { differenceKey, type ComparedVersion, type Difference } from "./mirror-client.ts";

/** See "Reseed" in docs/operate/failover.md. */
export const KINDS = [
  "unreplicated",
  "conflict",
  "superseded",
  "local-only",
  "peer-only",
  "lease",
] as const;

export type SavedKind = (typeof KINDS)[number];

/** A write gets its timestamp before it is acknowledged, so one from just before the last pull may have missed it. */
const IN_FLIGHT_MS = 5_000;

/** @returns undefined if a reseed cannot lose any version of the key. Timestamps never decide that. */
export function savedKindOf(
  { local, peer }: Difference,
  frozen: MirrorStatus,
): SavedKind | undefined {
  if (local.length === 0) return frozen.role === "two-way" ? "peer-only" : undefined;
  // Importing it would bring back a lock or a registration without its holder.
  if (local.some(({ lease }) => lease)) return "lease";
  const [ours, theirs] = [newestMissing(local, peer), newestMissing(peer, local)];
  if (ours === undefined) return theirs === undefined ? "conflict" : "superseded";
  const isNewer = theirs !== undefined && ours.timestamp > theirs.timestamp;
  // Without a newer version as evidence, the peer may have lost the write instead of deleting it.
  const replicated = theirs === undefined ? "local-only" : "superseded";
  // A target has no writes of its own, unless the bucket had them before its first copy.
  if (frozen.role === "target" && frozen.epoch > 0) return isNewer ? "conflict" : replicated;
  if (!isNewer && ours.writtenAtMs < sentUpToMs(frozen) - IN_FLIGHT_MS) return replicated;
  if (theirs === undefined) return "unreplicated";
  const isKnown = theirs.seenHere === true || theirs.writtenAtMs <= knownUpToMs(frozen);
  return isNewer && isKnown ? "unreplicated" : "conflict";
}

/** One line of the file. Its `row` is in the format of `kv import`. */
export function savedLine(
  bucket: string,
  kind: SavedKind,
  difference: Difference,
  splitTransactions?: readonly object[],
): string {
  const { local, peer } = difference;
  const contents = (kind === "peer-only" ? peer : local).map(contentOf);
  const saved = withExplicitExpiries({ bucket, key: differenceKey(difference), contents });
  const row: unknown = JSON.parse(rowText(saved));
  return `${JSON.stringify({ kind, row, local, peer, splitTransactions })}\n`;
}

/**
 * This site has seen the peer's versions with timestamps up to this time. An old source has seen none of its successor's
 * writes, whose timestamps can be below "complete up to" if the successor's clock is behind. A restored source has
 * lost its own versions since an unknown time.
 */
function knownUpToMs(frozen: MirrorStatus): number {
  const { role, completeUpToMs, clockOffsetMs, peerPromotedAtMs } = frozen;
  if (completeUpToMs === null || role !== "source") return completeUpToMs ?? 0;
  if (frozen.restoredSite === "local") return 0;
  return Math.min(completeUpToMs, (peerPromotedAtMs ?? completeUpToMs + (clockOffsetMs ?? 0)) - 1);
}

/** Up to when the peer has this site's writes, by this site's clock; 0 if that is unknown. */
function sentUpToMs(frozen: MirrorStatus): number {
  const { role, completeUpToMs, lagSeconds, peerLagSeconds, clockOffsetMs } = frozen;
  if (role !== "two-way") return completeUpToMs ?? 0;
  if (completeUpToMs === null || lagSeconds === null || peerLagSeconds === null) return 0;
  return completeUpToMs - (clockOffsetMs ?? 0) + (lagSeconds - peerLagSeconds) * 1_000;
}

/** The newest of the versions that `others` lacks. */
function newestMissing(
  versions: readonly ComparedVersion[],
  others: readonly ComparedVersion[],
): ComparedVersion | undefined {
  return versions
    .filter((a) => !others.some((b) => a.timestamp === b.timestamp && a.writeId === b.writeId))
    .toSorted((a, b) => a.timestamp - b.timestamp)
    .at(-1);
}

function contentOf(version: ComparedVersion): Content {
  const { deleted, valueBase64 = "", contentType, contentEncoding, expiresAtMs } = version;
  const value = deleted ? null : Buffer.from(valueBase64, "base64");
  const expiresAt = expiresAtMs === undefined ? undefined : new Date(expiresAtMs).toISOString();
  return { value, contentType, contentEncoding, expiresAt };
}
