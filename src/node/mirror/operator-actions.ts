import { propertiesOf } from "../../coordinator/target.ts";
import type { BucketProperties } from "../../core/buckets/bucket.ts";
import { EMPTY_BYTES, hex } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, timestampOfMs, type HlcTimestamp } from "../../core/hlc.ts";
import type { BucketName } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { isWritable, mirrorOf, isPurging, type Mirror } from "../../core/mirror/mirror.ts";
import type { SiteState } from "../../core/mirror/site-messages.ts";
import type { MirrorAction } from "../../core/mirror/status.ts";
import {
  canReplicate,
  enter,
  forced,
  highest,
  obstacleOf,
  diverged,
} from "../../core/mirror/transitions.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Operations } from "../../ports/operations.ts";
import type { Rng } from "../../ports/rng.ts";
import type { LocalSite } from "./local-site.ts";
import type { PeerSite } from "./peer-site.ts";
import type { Checkpoint } from "../../core/mirror/checkpoint.ts";

const RETAINED_BYTES_MAX = 1024 ** 3;
const PEER_URLS_MAX = 16;
const URL_LENGTH_MAX = 300;
/** Neither site accepts writes while a planned promotion drains the backlog. */
const PROMOTION_LAG_MS_MAX = 30_000;
/** A peer message holds the siblings of this many replicas. */
const SIBLINGS_REPLICAS_MAX = 7;

export interface ActionModules {
  readonly checkClock: () => void;
  readonly clock: Clock;
  readonly clockOffsetMaxMs: number;
  readonly clusterConfig: () => ClusterConfig;
  readonly local: LocalSite;
  readonly operations: Pick<Operations, "list">;
  readonly peer: PeerSite;
  readonly rng: Rng;
}

type Add = Extract<MirrorAction, { action: "add" }>;

/** Runs an operator's request against the current state. @throws KvError as `Mirrors.apply` */
export async function applyAction(
  bucket: BucketName,
  action: MirrorAction,
  modules: ActionModules,
): Promise<void> {
  if (action.action === "add") return add(bucket, action, modules);
  const { local } = modules;
  const own = local.mirror(bucket);
  switch (action.action) {
    case "set":
      return local.change(bucket, own, { ...own, ...settingsOf(action, own) });
    case "pause":
    case "resume":
      if (action.action === "pause" && (own.phase === "promoting" || own.phase === "demoting"))
        throw refused(
          "a promotion is in progress, and pausing it would leave both sites read-only",
        );
      return local.change(bucket, own, { ...own, isPaused: action.action === "pause" });
    case "cancel-promotion":
      if (own.phase === "demoting")
        throw refused(
          "cancel the promotion at the target; if that site is gone, run 'kv mirror promote --force' here",
        );
      return local.change(bucket, own, own.phase === "promoting" ? enter(own, "active") : own);
    case "promote":
      return local.change(bucket, own, await promote(bucket, own, action.force === true, modules));
    case "freeze":
      return freeze(bucket, own, modules);
    case "reseed":
      return reseed(bucket, own, action.revision, modules);
  }
}

export async function removeMirror(bucket: BucketName, modules: ActionModules): Promise<void> {
  const { local } = modules;
  const own = local.mirror(bucket);
  if (isPurging(own)) throw refused("the old copy is being deleted; retry when that has finished");
  const { checkpoint } = await local.quorum(own, { bucket });
  // A target becomes writable, as in a forced promotion.
  const timestampFloor =
    own.role === "target"
      ? extrapolatedFloor(bucket, own, checkpoint, modules)
      : own.timestampFloor;
  await local.change(bucket, own, enter(own, "removed", { timestampFloor, peerUrls: [] }));
}

async function add(bucket: BucketName, action: Add, modules: ActionModules): Promise<void> {
  const { clusterConfig, local, rng } = modules;
  const config = clusterConfig();
  const before = config.mirrors?.get(bucket);
  const mirror: Mirror = {
    id: hex(rng.bytes(8)),
    role: action.twoWay === true ? "two-way" : action.direction === "to" ? "source" : "target",
    phase: "waiting",
    revision: 1,
    epoch: 0,
    peerRevision: 0,
    peerFence: NO_TIMESTAMP,
    isPaused: false,
    isDetached: false,
    timestampFloor: before?.timestampFloor ?? NO_TIMESTAMP,
    inbound: before?.inbound,
    ...settingsOf(action, { peerUrls: [], retainedBytesMax: RETAINED_BYTES_MAX }),
  };
  const existing = mirrorOf(config, bucket);
  if (existing !== undefined) {
    const isOtherDirection = existing.phase === "waiting" && action.direction === "from";
    if (
      isOtherDirection ||
      existing.role !== mirror.role ||
      existing.peerUrls.join() !== mirror.peerUrls.join()
    )
      throw refused(
        `bucket '${bucket}' already has a mirror (${existing.role}, with ${existing.peerUrls.join(", ")})`,
      );
    if (
      action.direction === "from" &&
      (await modules.peer.request(bucket, existing)).mirror.id !== existing.peerId
    )
      throw refused(
        `bucket '${bucket}' follows an earlier mirror of the peer; run 'kv mirror reseed'`,
      );
    if (action.retainedBytesMax !== undefined)
      await local.change(bucket, existing, { ...existing, ...settingsOf(action, existing) });
    return joinIfEmpty(bucket, modules);
  }
  if (action.direction === "to") {
    if (propertiesOf(config, bucket).mode === "strong" && mirror.role === "two-way")
      throw refused(
        "a strong bucket cannot have a two-way mirror: both sites could grant the same lock or meet the same condition. Use a one-way mirror, and promote it to move the writes",
      );
    return local.change(bucket, before, mirror);
  }
  const source = await writablePeer(bucket, mirror, modules);
  const paired = { ...mirror, peerId: source.mirror.id };
  if (!config.buckets.has(bucket))
    return local.change(
      bucket,
      before,
      enter(paired, "joining"),
      copiedProperties(source.properties),
    );
  if (action.replace !== true && (await hasKeys(bucket, modules)))
    throw refused(
      `bucket '${bucket}' already has keys at this site; add the mirror with --replace, and then run 'kv mirror reseed' to save them`,
    );
  await local.barrier(bucket, mirror);
  await local.change(bucket, before, enter(paired, "diverged"));
  await joinIfEmpty(bucket, modules);
}

/** An existing bucket is made read-only first, so that no write arrives between the check and the deletion. */
async function joinIfEmpty(bucket: BucketName, modules: ActionModules): Promise<void> {
  const { local } = modules;
  const own = local.mirror(bucket);
  if (own.phase !== "diverged" || own.epoch > 0) return;
  await local.barrier(bucket, own);
  if (!(await hasKeys(bucket, modules))) await local.change(bucket, own, enter(own, "joining"));
}

async function hasKeys(bucket: BucketName, { operations }: ActionModules): Promise<boolean> {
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

async function promote(
  bucket: BucketName,
  own: Mirror,
  isForced: boolean,
  modules: ActionModules,
): Promise<Mirror> {
  const { clock, local, peer } = modules;
  if (own.role === "two-way") throw refused("both sites of a two-way mirror already accept writes");
  if (isWritable(own) || (own.phase === "promoting" && !isForced)) return own;
  const hasCopy = own.role === "source" || own.completeUpToMs !== undefined;
  if (!hasCopy || own.phase === "joining")
    throw refused("this site has no complete copy; 'kv mirror rm' makes what it has writable");
  const { checkpoint } = await local.quorum(own, { bucket });
  if (isForced) return forced(own, checkpoint, extrapolatedFloor(bucket, own, checkpoint, modules));
  const { mirror: source } = await peer.request(bucket, own);
  if (!canReplicate(source, own)) {
    const why =
      own.isPaused || source.isPaused ? "the mirror is paused" : "another promotion is in progress";
    throw refused(
      `a planned promotion needs a running mirror, but ${obstacleOf(own, source) ?? why}`,
    );
  }
  const lagMs = clock.wallMs() - (checkpoint.complete?.localMs ?? clock.wallMs());
  if (lagMs > PROMOTION_LAG_MS_MAX)
    throw refused(
      `this site is ${Math.round(lagMs / 1_000)} s behind, and neither site would accept writes until it has caught up; retry when the lag is under ${PROMOTION_LAG_MS_MAX / 1_000} s`,
    );
  return enter(own, "promoting");
}

async function freeze(bucket: BucketName, own: Mirror, modules: ActionModules): Promise<void> {
  const { local } = modules;
  if (isPurging(own)) throw refused("a reseed is already in progress");
  const { mirror: source } = await writablePeer(bucket, own, modules);
  await local.barrier(bucket, own);
  if (own.phase === "diverged" && own.peerId === source.id) return;
  await local.change(bucket, own, diverged(own, source));
  await local.barrier(bucket, own);
}

async function reseed(
  bucket: BucketName,
  own: Mirror,
  revision: number,
  { local }: ActionModules,
): Promise<void> {
  if (["joining", "clearing", "copying"].includes(own.phase) && own.revision > revision) return;
  if (own.phase !== "diverged" || own.revision !== revision)
    throw refused(
      "the mirror has changed since it was frozen, so the saved differences may be incomplete; start again",
    );
  const collected = local.collectedDeletes(bucket, own, await local.barrier(bucket, own));
  const role = own.role === "two-way" ? own.role : "target";
  await local.change(bucket, own, enter(own, "joining", { role, collected, isPaused: false }));
}

/** The peer's state, provided that this site can be seeded from it. */
async function writablePeer(
  bucket: BucketName,
  own: Mirror,
  { clusterConfig, peer }: ActionModules,
): Promise<SiteState> {
  const state = await peer.request(bucket, own);
  const { mirror, properties } = state;
  if (mirror.id === own.id) throw refused("the peer's address is this cluster's own");
  if (!isWritable(mirror))
    throw refused(
      `the peer is not a writable source (it is ${mirror.role}, ${mirror.phase}), so this site cannot be copied from it`,
    );
  if ((mirror.role === "two-way") !== (own.role === "two-way"))
    throw refused(
      "one site's mirror is two-way and the other's is not; use --two-way at both or at neither",
    );
  const { buckets, layout } = clusterConfig();
  const replicas = properties.n + (buckets.get(bucket)?.n ?? Math.min(3, layout.members.length));
  if (own.role === "two-way" && properties.mode === "siblings" && replicas > SIBLINGS_REPLICAS_MAX)
    throw refused(
      `a two-way siblings bucket has at most ${SIBLINGS_REPLICAS_MAX} replicas at both sites together, not ${replicas}`,
    );
  return state;
}

/** The properties that clients notice after a failover. Quorums and quotas depend on the site. */
function copiedProperties(source: BucketProperties): Partial<BucketProperties> {
  const { mode, partitionSegments, ttlSeconds, valueBytesMax } = source;
  const { blindWrites, siblingsMax, deletesKeptSeconds } = source;
  return {
    mode,
    partitionSegments,
    ttlSeconds,
    valueBytesMax,
    blindWrites,
    siblingsMax,
    deletesKeptSeconds,
  };
}

type Settings = Pick<Mirror, "peerUrls" | "retainedBytesMax">;

/** @throws KvError `parameter-invalid`, which does not quote a URL, because it may contain a password */
function settingsOf(
  action: Extract<MirrorAction, { action: "add" | "set" }>,
  current: Settings,
): Settings {
  const { peerUrls = current.peerUrls, retainedBytesMax = current.retainedBytesMax } = action;
  if (!Number.isSafeInteger(retainedBytesMax) || retainedBytesMax < 1)
    throw new KvError("parameter-invalid", "retainedBytesMax must be a positive number of bytes");
  if (peerUrls.length === 0 || peerUrls.length > PEER_URLS_MAX)
    throw new KvError("parameter-invalid", `a mirror needs 1 to ${PEER_URLS_MAX} URLs of its peer`);
  const origins = peerUrls.map((text, at) => {
    const url = text.length <= URL_LENGTH_MAX && URL.canParse(text) ? new URL(text) : undefined;
    if (url !== undefined && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`)
      return url.origin;
    const detail = `URL ${at + 1} of the peer must have the form http(s)://HOST[:PORT], without a path or credentials; tokens belong in the file of --mirror-tokens`;
    throw new KvError("parameter-invalid", detail);
  });
  return { peerUrls: [...new Set(origins)], retainedBytesMax };
}

/** A floor above the fencing tokens of a source that cannot be queried, unless its clocks have jumped since. */
function extrapolatedFloor(
  bucket: BucketName,
  own: Mirror,
  checkpoint: Checkpoint,
  modules: ActionModules,
): HlcTimestamp {
  const { checkClock, clock, clockOffsetMaxMs, clusterConfig } = modules;
  if (propertiesOf(clusterConfig(), bucket).mode !== "strong") return own.timestampFloor;
  checkClock();
  // The members of each site may differ by the maximum offset.
  const sourceMs =
    clock.wallMs() + Math.max(0, checkpoint.timestampOffsetMs ?? 0) + 2 * clockOffsetMaxMs;
  return highest(own.timestampFloor, checkpoint.ceiling, timestampOfMs(sourceMs));
}

function refused(detail: string): KvError {
  return new KvError("mirror-refused", detail);
}
