import type { RecordFeed } from "../../../coordinator/mirror/record-feed.ts";
import { DEFAULT_BUCKET, type BucketProperties } from "../../../core/buckets/bucket.ts";
import { base64url, compareBytes, fromBase64url } from "../../../core/encoding/bytes.ts";
import { DecodeError } from "../../../core/encoding/codec.ts";
import { KvError } from "../../../core/errors.ts";
import { timestampOfMs, type HlcTimestamp } from "../../../core/hlc.ts";
import type { BucketName, Key } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { SITE_OFFSET_MS_MAX } from "../../../core/mirror/clock-offset.ts";
import {
  haveSameValues,
  liveVersions,
  pairRecords,
  type RecordPair,
} from "../../../core/mirror/differences.ts";
import { mirrorOf, outdatedSite, type Mirror } from "../../../core/mirror/mirror.ts";
import { reactionTo } from "../../../core/mirror/transitions.ts";
import {
  decodePeerBuckets,
  decodeSiteResponse,
  encodeSiteRequest,
} from "../../../core/messages/mirror.ts";
import type { PeerBucket, SiteRequest, SiteResponse } from "../../../core/mirror/site-messages.ts";
import { isInBucket, isPlacedBy } from "../../../core/record-key.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { MirrorLink, MirrorPeer } from "../../../ports/mirrors.ts";
import { certainlyExceeds, type ClockOffset } from "../../../core/membership/peer-clock.ts";

const STATE_TIMEOUT_MS = 3_000;
const PAGE_TIMEOUT_MS = 10_000;

interface PeerSiteModules {
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
  readonly feed: RecordFeed;
  readonly mirrorLink: MirrorLink | undefined;
}

export interface PeerResponse extends SiteResponse {
  /** The peer read its clock at some time during the request. */
  readonly clockOffset: ClockOffset;
}

interface ComparedPage {
  readonly pairs: readonly RecordPair[];
  readonly differences: readonly RecordPair[];
  /** The number of keys with a live value at either site. */
  readonly compared: number;
  /**
   * The number of keys with a value that was not compared, because it has expired by only one site's clock. It is 0
   * while the clocks are within the allowed offset. Any other number fails `kv mirror verify`.
   */
  readonly hidden: number;
  /** The key after which the next page starts; undefined at the end. */
  readonly next: Key | undefined;
  /** The other site's state of the mirror. */
  readonly peer: Mirror;
}

/**
 * The client for a mirror's peer. It requests the peer's state and records over the `MirrorLink`, validates them, and
 * measures the clock offset. It also compares the two sites' keys, for `kv mirror verify` and for reseeds.
 */
export class PeerSite {
  readonly #modules: PeerSiteModules;

  constructor(modules: PeerSiteModules) {
    this.#modules = modules;
  }

  /** @throws KvError `mirror-peer-failed`; `mirror-refused` if the peer is outdated, or its bucket is of another kind */
  async request(
    bucket: BucketName,
    { peerUrls: urls }: Pick<Mirror, "peerUrls">,
    request: SiteRequest = { kind: "state" },
  ): Promise<PeerResponse> {
    const { clock, clusterConfig } = this.#modules;
    const sentMs = clock.wallMs();
    return this.#send({ bucket, urls }, request, (bytes) => {
      // Assume that the peer read its clock halfway through the request, which is wrong by at most `halfMs`. The wall
      // clock measures this, so that a jump of it during the request shows up in `errorMs`.
      const halfMs = (clock.wallMs() - sentMs) / 2;
      const response = decodeSiteResponse(bytes);
      // An outdated site must still be able to show that it was promoted, or both sites would accept writes.
      if (
        response.knowsCurrentIds !== true &&
        !(request.kind === "state" && this.#isReplacedBy(bucket, response))
      )
        throw outdatedSite(`the site at ${urls.join(", ")}`);
      // `kv mirror add` contacts the peer before it creates the bucket here.
      const properties = clusterConfig().buckets.get(bucket) ?? response.properties;
      checkSameKind(bucket, properties, response.properties);
      for (const { key, record } of response.records) {
        if (
          !isInBucket(key, bucket) ||
          !isPlacedBy(key, properties) ||
          record.mode !== properties.mode
        )
          throw new DecodeError("a record of another bucket");
      }
      const offsetMs = Math.round(response.wallMs - sentMs - halfMs);
      return { ...response, clockOffset: { offsetMs, errorMs: Math.ceil(Math.abs(halfMs)) } };
    });
  }

  #isReplacedBy(bucket: BucketName, peer: SiteResponse): boolean {
    const local = mirrorOf(this.#modules.clusterConfig(), bucket);
    return local !== undefined && reactionTo(local, peer.mirror) === "diverge";
  }

  /**
   * Lists the peer's buckets. The request is sent to the default bucket's replication route, because a reverse proxy in
   * front of the peer may forward only such routes.
   */
  buckets(urls: readonly string[]): Promise<readonly PeerBucket[]> {
    return this.#send({ bucket: DEFAULT_BUCKET, urls }, { kind: "buckets" }, decodePeerBuckets);
  }

  async #send<T>(
    peer: MirrorPeer,
    request: SiteRequest,
    decode: (bytes: Uint8Array) => T,
  ): Promise<T> {
    const { mirrorLink } = this.#modules;
    if (mirrorLink === undefined)
      throw new KvError("mirror-peer-failed", "this node cannot connect to other sites");
    const timeoutMs = request.kind === "state" ? STATE_TIMEOUT_MS : PAGE_TIMEOUT_MS;
    const body = encodeSiteRequest({ ...request, prunes: true });
    const bytes = await mirrorLink.request(peer, body, timeoutMs);
    try {
      return decode(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      throw new KvError(
        "mirror-peer-failed",
        `${peer.urls.join(", ")} sent an invalid response: ${error.message}`,
      );
    }
  }

  scan(bucket: BucketName, mirror: Mirror, after: Key | undefined): Promise<PeerResponse> {
    return this.request(bucket, mirror, { kind: "scan", after: after && base64url(after) });
  }

  /** Compares one page of keys. @param scanned the peer's page, if the caller has read it */
  async compare(
    bucket: BucketName,
    mirror: Mirror,
    after: Key | undefined,
    scanned?: PeerResponse,
  ): Promise<ComparedPage> {
    const { clock, feed } = this.#modules;
    const [ours, theirs] = await Promise.all([
      feed.scan(bucket, after),
      scanned ?? this.scan(bucket, mirror, after),
    ]);
    // The two pages end at different keys. Only the range up to the earlier end has been read at both sites.
    const [next] = [ours, theirs]
      .flatMap((page) => (page.next === undefined ? [] : [fromBase64url(page.next) as Key]))
      .toSorted(compareBytes);
    // The sites' clocks may disagree on what has expired. Suppose that they read 100 and 105, and a value expires at
    // 103. Normally the comparison uses 105 and ignores the value, because the faster site may have dropped it. For a
    // reseed it uses 100, so that the saved file omits no value that is still live at one site.
    const clocks = [clock.wallMs(), theirs.wallMs];
    // A reseed is due or under way: this site needs one (`diverged`), or the peer has asked for one (`joining`).
    const isForReseed = mirror.phase === "diverged" || theirs.mirror.phase === "joining";
    const now = timestampOfMs(isForReseed ? Math.min(...clocks) : Math.max(...clocks));
    const pairs = pairRecords(ours.records, theirs.records, next);
    const live = pairs.filter((pair) => countValues(pair, now) > 0);
    const differences = live.filter((pair) => !haveSameValues(pair, now));
    // If the clocks are far apart, count the keys with a value that is still live by the slower one, but was ignored.
    const slower = timestampOfMs(Math.min(...clocks));
    const hidden = certainlyExceeds(theirs.clockOffset, SITE_OFFSET_MS_MAX)
      ? pairs.filter((pair) => countValues(pair, slower) > countValues(pair, now)).length
      : 0;
    return { pairs, differences, compared: live.length, hidden, peer: theirs.mirror, next };
  }
}

function countValues({ local, peer }: RecordPair, now: HlcTimestamp): number {
  return liveVersions(local, now).length + liveVersions(peer, now).length;
}

function checkSameKind(bucket: BucketName, local: BucketProperties, peer: BucketProperties): void {
  for (const name of ["mode", "partitionSegments"] as const) {
    if (local[name] === peer[name]) continue;
    const detail = `bucket '${bucket}' has ${name} ${local[name] ?? "none"} here, but ${peer[name] ?? "none"} at the peer`;
    throw new KvError("mirror-refused", detail);
  }
}
