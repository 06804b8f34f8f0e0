import { propertiesOf } from "../../../coordinator/target.ts";
import { withUsers } from "../../../core/mirror/expired-values.ts";
import { siteOf } from "../../../core/mirror/site-report.ts";
import { EMPTY_BYTES, fromBase64url, hex } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { NO_TIMESTAMP, timestampOfMs } from "../../../core/hlc.ts";
import type { BucketName, Key } from "../../../core/ids.ts";
import { liveVersions } from "../../../core/mirror/differences.ts";
import { isWritable, mirrorOf, mirrorRefused, type Mirror } from "../../../core/mirror/mirror.ts";
import {
  recognisesPeer,
  isPairedElsewhere,
  readdedText,
  reseedAdvice,
  unrelatedPeerText,
  pairedElsewhereText,
} from "../../../core/mirror/obstacles.ts";
import { copiedProperties } from "../../../core/mirror/properties.ts";
import type { SiteState } from "../../../core/mirror/site-messages.ts";
import type { MirrorAction } from "../../../core/mirror/status.ts";
import { enterPhase, withFinalPeer } from "../../../core/mirror/transitions.ts";
import { sleep } from "../../../ports/clock.ts";
import type { MirrorModules } from "./modules.ts";
import { SIBLINGS_REPLICAS_MAX } from "../../../core/version/siblings/successor.ts";

/** The default limit on the tombstones that a member keeps for the peer. Beyond it, the site gives up (detaches). */
const RETAINED_BYTES_MAX = 1024 ** 3;
const PEER_URLS_MAX = 16;
const URL_LENGTH_MAX = 300;
/** How long a site may take, after its peer's address has changed, to poll the new one and report the result. */
const PEER_POLL_MS_MAX = 2_000;

type Add = Extract<MirrorAction, { action: "add" }>;

/**
 * Each site stores its own `Mirror` state, with a random `id` and the other's id in `peerId`. This is `kv mirror add`,
 * which an operator runs at both sites of a new mirror:
 *
 * - With `to`, at the site that has the data. The mirror then waits for its peer.
 * - With `from`, at the site that gets the copy. It creates the bucket, and joins the peer. If the bucket already has
 *   keys, it needs `replace`, and the mirror stays `diverged` (read-only) until an operator reseeds it. A reseed
 *   saves the keys that differ to a file, and replaces this site's keys with a new copy of the peer's.
 *
 * The command leaves the mirror in one of three phases:
 *
 *     waiting    writable, and no peer follows it yet
 *     joining    asking the peer for a copy; the next phase, `clearing`, purges this site's records of the bucket
 *     diverged   read-only, with keys that the peer may lack
 *
 * `localSite.change(bucket, expected, next)` is a compare-and-set of the state. `localSite.barrier` waits until every
 * member has the current configuration, and has finished the writes that it admitted under earlier ones. With
 * `"check"`, it also reports whether no member has any record of the bucket, not even a tombstone.
 *
 * Repeating the command changes nothing, except that it completes an interrupted one.
 */
export async function addMirror(
  bucket: BucketName,
  action: Add,
  modules: MirrorModules,
): Promise<void> {
  const { clusterConfig, localSite } = modules;
  const config = clusterConfig();
  // Unlike `existing`, this may be a removed mirror.
  const previous = config.mirrors?.get(bucket);
  const added = newMirror(bucket, action, modules);
  const existing = mirrorOf(config, bucket);
  if (existing !== undefined) {
    if (!isRepetition(action, { existing, added }))
      throw mirrorRefused(
        `bucket '${bucket}' already has a mirror (${existing.role}, with ${existing.peerUrls.join(", ")})`,
      );
    if (action.direction === "from") {
      // A changed peer id is always refused. `checkOrigin` comes first because its message, that the peer is an
      // unrelated site, is the better one. Otherwise the peer's mirror was only removed and added again.
      const { mirror: peer } = await modules.peerSite.request(bucket, existing);
      await checkOrigin(bucket, { local: existing, peer }, modules);
      if (peer.id !== existing.peerId) throw mirrorRefused(readdedText(bucket, existing, "here"));
    }
    if (action.retainedBytesMax !== undefined)
      await localSite.change(bucket, existing, { ...existing, ...settingsOf(action, existing) });
    return joinIfEmpty(bucket, modules);
  }
  if (action.direction === "to") {
    if (propertiesOf(config, bucket).mode === "strong" && added.role === "two-way")
      throw mirrorRefused(
        "a strong bucket cannot have a two-way mirror: both sites could grant the same lock or meet the same condition. Use a one-way mirror, and promote it to move the writes",
      );
    return localSite.change(bucket, previous, added);
  }
  const source = await availableSource(bucket, added, modules);
  const { id: peerId, site: peerSite } = source.mirror;
  const reads = source.properties.mode === "strong" && { refusesStaleReads: true };
  const paired = withUsers(withFinalPeer({ ...added, peerId, peerSite, ...reads }, source), source);
  const properties = copiedProperties(source.properties);
  if (!config.buckets.has(bucket))
    return localSite.change(bucket, previous, enterPhase(paired, "joining"), {
      create: properties,
    });
  if (action.replace !== true && (await hasKeys(bucket, modules)))
    throw mirrorRefused(await hasKeysText(bucket, added, modules));
  // Even an empty bucket goes through `diverged`, so that `joinIfEmpty` can check it while it is read-only. That needs
  // every member, so this barrier makes the command fail early if one is down.
  await localSite.barrier(bucket, added);
  // `adopt` gives the existing bucket the source's properties in the same change.
  await localSite.change(bucket, previous, enterPhase(paired, "diverged"), { adopt: properties });
  await joinIfEmpty(bucket, modules);
}

/**
 * The first state of a mirror. From a removed one it inherits the lower limits on the timestamps of client writes
 * (`timestampFloor`) and of the peer's records (`inbound`, so that deleted values cannot come back).
 */
function newMirror(bucket: BucketName, action: Add, { clusterConfig, rng }: MirrorModules): Mirror {
  const config = clusterConfig();
  const previous = config.mirrors?.get(bucket);
  const oneWayRole = action.direction === "to" ? "source" : "target";
  return {
    id: hex(rng.bytes(8)),
    site: siteOf(config, bucket),
    role: action.twoWay === true ? "two-way" : oneWayRole,
    phase: "waiting",
    revision: 1,
    epoch: 0,
    peerRevision: 0,
    peerFence: NO_TIMESTAMP,
    isPaused: false,
    isDetached: false,
    timestampFloor: previous?.timestampFloor ?? NO_TIMESTAMP,
    inbound: previous?.inbound,
    ...settingsOf(action, { peerUrls: [], retainedBytesMax: RETAINED_BYTES_MAX }),
  };
}

/** Whether the command asks for the mirror that already exists. */
function isRepetition(
  action: Add,
  { existing, added }: { readonly existing: Mirror; readonly added: Mirror },
): boolean {
  // A `waiting` mirror is on the `to` side. In a two-way mirror, the role does not show that.
  if (existing.phase === "waiting" && action.direction === "from") return false;
  return existing.role === added.role && existing.peerUrls.join() === added.peerUrls.join();
}

/**
 * Refuses to replace this site's keys with those of an unrelated peer. Suppose that the source loses all its disks, and
 * is rebuilt and added again under the same URLs. Without this check, a reseed of the target would replace the only
 * copy with an empty bucket.
 *
 * Invariant: a site deletes its keys only in favour of its origin: the mirror that `peerId` names, or one that was
 * added again to the same bucket of the same cluster. (This is not the origin of a URL, as in `originsOf`.) A reseed
 * makes this check before it changes `peerId`. To choose another peer, an operator must use `add --replace`.
 */
export async function checkOrigin(
  bucket: BucketName,
  { local, peer }: { readonly local: Mirror; readonly peer: Mirror },
  { localSite }: Pick<MirrorModules, "localSite">,
): Promise<void> {
  if (recognisesPeer(local, peer)) return;
  // An unrelated peer is harmless if no member has a record of the bucket.
  if ((await localSite.barrier(bucket, local, "check")).isEmpty !== true)
    throw mirrorRefused(unrelatedPeerText(bucket, local));
}

/**
 * The source's state, unless it still replicates to another target. It would never accept this site then, so the
 * command fails instead of waiting. If the source's last poll did not reach its old target (`reachesPeer`), this site
 * may be that target's replacement, and may wait.
 */
async function availableSource(
  bucket: BucketName,
  local: Mirror,
  modules: MirrorModules,
): Promise<SiteState> {
  const isInUse = ({ mirror, reachesPeer }: SiteState): boolean =>
    reachesPeer === true && isPairedElsewhere(mirror, local);
  const first = await writablePeer(bucket, local, modules);
  if (!isInUse(first)) return first;
  // The source may have just been given this site's address, and still report that it reaches the old one.
  await sleep(modules.clock, PEER_POLL_MS_MAX);
  const second = await writablePeer(bucket, local, modules);
  if (!isInUse(second)) return second;
  throw mirrorRefused(`${pairedElsewhereText(bucket, second.mirror)}, and repeat this command`);
}

/** The error for a bucket that has keys here. It offers to discard them only if the peer has keys too. */
async function hasKeysText(
  bucket: BucketName,
  local: Mirror,
  modules: MirrorModules,
): Promise<string> {
  const twoWay = local.role === "two-way" ? " --two-way" : "";
  const [command, urls] = [`kv mirror add ${bucket}`, `${local.peerUrls.join(",")}${twoWay}`];
  const keep = `To keep them, run '${command} --to ${urls}' here, and then 'kv mirror rm ${bucket} --yes' and '${command} --from URLS${twoWay}' there`;
  // The peer refuses a page with expired values, because it does not know this site yet.
  return (await peerHasKeys(bucket, local, modules).catch(() => true))
    ? `the bucket already has keys at this site. ${keep}. To discard them for the peer's, run '${command} --from ${urls} --replace', and then ${reseedAdvice(bucket)}`
    : `the bucket already has keys at this site, and none at the peer. ${keep}`;
}

async function peerHasKeys(
  bucket: BucketName,
  local: Mirror,
  { peerSite }: MirrorModules,
): Promise<boolean> {
  let after: Key | undefined;
  do {
    const { records, next, wallMs } = await peerSite.scan(bucket, local, after);
    if (records.some(({ record }) => liveVersions(record, timestampOfMs(wallMs)).length > 0))
      return true;
    after = next === undefined ? undefined : (fromBase64url(next) as Key);
  } while (after !== undefined);
  return false;
}

/**
 * Lets an existing but empty bucket join without a reseed. The bucket is read-only on every member before the check, so
 * that no write can arrive between the check and the purge.
 */
async function joinIfEmpty(bucket: BucketName, modules: MirrorModules): Promise<void> {
  const { localSite } = modules;
  const local = localSite.mirror(bucket);
  // The epoch is 0 until the first reseed or promotion. So with epoch 0, `diverged` comes from `addMirror` itself. A
  // mirror that has diverged later needs a reseed.
  if (local.phase !== "diverged" || local.epoch > 0) return;
  await localSite.barrier(bucket, local);
  if (!(await hasKeys(bucket, modules)))
    await localSite.change(bucket, local, enterPhase(local, "joining"));
}

/** A page of a listing can be empty although more follow, so this reads on to the first key. */
async function hasKeys(bucket: BucketName, { operations }: MirrorModules): Promise<boolean> {
  let cursor: string | undefined;
  do {
    const request = {
      bucket,
      prefix: EMPTY_BYTES,
      cursor,
      limit: 1,
      r: undefined,
      timeoutMs: undefined,
    };
    const page = await operations.list(request);
    if (page.keys.length > 0) return true;
    ({ cursor } = page);
  } while (cursor !== undefined);
  return false;
}

/** The peer's state, provided that this site can be seeded from it. */
export async function writablePeer(
  bucket: BucketName,
  local: Mirror,
  { clusterConfig, peerSite }: MirrorModules,
): Promise<SiteState> {
  const state = await peerSite.request(bucket, local);
  const { mirror: peer, properties } = state;
  if (peer.id === local.id) throw mirrorRefused("the peer's address is this cluster's own");
  if (!isWritable(peer)) {
    const promote = `. If its source is lost, run 'kv mirror promote ${bucket} --force --yes' there first`;
    // Advise a promotion only if the peer is a complete copy of some third site, and not paired with this one.
    const isCopy =
      peer.role === "target" && peer.phase === "active" && !recognisesPeer(local, peer);
    throw mirrorRefused(
      `the peer is not a writable source (it is ${peer.role}, ${peer.phase}), so this site cannot be copied from it${isCopy ? promote : ""}`,
    );
  }
  if ((peer.role === "two-way") !== (local.role === "two-way"))
    throw mirrorRefused(
      "one site's mirror is two-way and the other's is not; use --two-way at both or at neither",
    );
  const { buckets, layout } = clusterConfig();
  // If the bucket does not exist here yet, it will get the default N: 3, or fewer in a smaller cluster.
  const replicas = properties.n + (buckets.get(bucket)?.n ?? Math.min(3, layout.members.length));
  if (
    local.role === "two-way" &&
    properties.mode === "siblings" &&
    replicas > SIBLINGS_REPLICAS_MAX
  )
    throw mirrorRefused(
      `a two-way siblings bucket has at most ${SIBLINGS_REPLICAS_MAX} replicas at both sites together, not ${replicas}`,
    );
  return state;
}

type Settings = Pick<Mirror, "peerUrls" | "retainedBytesMax">;

/** @throws KvError `parameter-invalid` */
export function settingsOf(
  action: Extract<MirrorAction, { action: "add" | "set" }>,
  current: Settings,
): Settings {
  const { peerUrls = current.peerUrls, retainedBytesMax = current.retainedBytesMax } = action;
  if (!Number.isSafeInteger(retainedBytesMax) || retainedBytesMax < 1)
    throw new KvError("parameter-invalid", "retainedBytesMax must be a positive number of bytes");
  return { peerUrls: originsOf(peerUrls), retainedBytesMax };
}

/** @throws KvError `parameter-invalid`, which does not quote a URL, because it may contain a password */
export function originsOf(peerUrls: readonly string[]): readonly string[] {
  if (peerUrls.length === 0 || peerUrls.length > PEER_URLS_MAX)
    throw new KvError("parameter-invalid", `a mirror needs 1 to ${PEER_URLS_MAX} URLs of its peer`);
  const origins = peerUrls.map((text, at) => {
    const url = text.length <= URL_LENGTH_MAX && URL.canParse(text) ? new URL(text) : undefined;
    if (url !== undefined && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`)
      return url.origin;
    const detail = `URL ${at + 1} of the peer must have the form http(s)://HOST[:PORT], without a path or credentials; tokens belong in the file of --mirror-tokens`;
    throw new KvError("parameter-invalid", detail);
  });
  return [...new Set(origins)];
}
