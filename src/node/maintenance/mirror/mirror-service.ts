import { ConcurrencyLimit } from "../../../coordinator/admission/concurrency-limit.ts";
import { mayReadAll } from "../../../core/access/permissions.ts";
import { ANYBODY, type User } from "../../../core/access/users.ts";
import { checkExpiredValues } from "../../../core/mirror/expired-values.ts";
import { confirmConfig } from "../../../coordinator/admission/config-guard.ts";
import { propertiesOf } from "../../../coordinator/target.ts";
import { EMPTY_BYTES, fromBase64url } from "../../../core/encoding/bytes.ts";
import { isAtBaseline } from "../../../core/layout/finalisation.ts";
import { hasCode, KvError } from "../../../core/errors.ts";
import { timestampOfMs, type HlcTimestamp } from "../../../core/hlc.ts";
import { parseKey, type BucketName, type Key } from "../../../core/ids.ts";
import type { Checkpoint } from "../../../core/mirror/checkpoint.ts";
import { pairRecords } from "../../../core/mirror/differences.ts";
import { replicatedWrites } from "../../../core/mirror/replicated-writes.ts";
import {
  checkReadable,
  isSending,
  isWritable,
  mirrorOf,
  outdatedSite,
  promotedWith,
  type Mirror,
} from "../../../core/mirror/mirror.ts";
import {
  decodeSiteRequest,
  encodePeerBuckets,
  encodeSiteResponse,
} from "../../../core/messages/mirror.ts";
import type { PeerBucket, RecordPage, SiteRequest } from "../../../core/mirror/site-messages.ts";
import type { MirrorAction, MirrorStatus, PromotionAction } from "../../../core/mirror/status.ts";
import { keyOfRecordKey } from "../../../core/record-key.ts";
import type { MirrorComparison, Mirrors, RecentKeys } from "../../../ports/mirrors.ts";
import type { MirrorModules } from "./modules.ts";
import { checkOrigin, originsOf } from "./add-mirror.ts";
import type { SiteSummary } from "./local-site.ts";
import { statusOf } from "./mirror-status.ts";
import { applyAction, applyPromotion, removeMirror } from "./operator-actions.ts";

/** Limit on the pages of records that a node builds concurrently. */
const PAGES_MAX = 64;
/** An operator's request is repeated if a `MirrorWorker` changes the mirror at the same time. */
const ATTEMPTS_MAX = 4;
/** How long a request waits for this node's cluster configuration to be confirmed as current. */
const CONFIG_WAIT_MS_MAX = 2_000;

/**
 * The API of mirrors, on any node. This class has two kinds of caller:
 *
 * - The operator, whose commands (`kv mirror`) call methods such as `status`, `apply` and `promote`.
 * - The peer's `MirrorWorker`, the background task that polls this site's state and pulls its records (`serve`).
 *
 * A mirror's role and phase (`Mirror`) are in the cluster configuration. Its replication progress (`Checkpoint`) and
 * its worker's report are kept by the members, and `localSite` combines theirs into a `SiteSummary`: `cached` from
 * this member alone, `queryMajority` from a majority, and `barrier` from all.
 *
 * A planned promotion swaps the roles. The target first drains the source: it reads every replica's log to its end. The
 * source then enters the phase `demoting`, in which it is read-only, and the target drains it once more.
 */
export class MirrorService implements Mirrors {
  /** When this member saw each mirror enter its phase, or started. */
  readonly phaseBegunAt = new Map<BucketName, number>();
  readonly #modules: MirrorModules;
  readonly #limit: ConcurrencyLimit;

  constructor(modules: MirrorModules) {
    this.#modules = modules;
    this.#limit = new ConcurrencyLimit(
      { bound: "mirrorPagesMax", max: PAGES_MAX, what: "requests of mirrors" },
      modules,
    );
  }

  /** The status of each mirror from this member's memory. Unlike `list`, it queries no other member. */
  latest(): readonly MirrorStatus[] {
    const { clock, configLease, configManager, localSite } = this.#modules;
    // No majority has confirmed this node's configuration since it started. It may be from before a promotion, so even
    // the role is unknown.
    if (!configLease.hasHeld) return [];
    // A bucket is reported as writable only while the configuration that says so is known to be current.
    const isConfirmed = configLease.holds && !configManager.isBehind;
    return this.#all().flatMap(([bucket, mirror]) => {
      const summary = localSite.cached(bucket, mirror);
      if (summary === undefined) return [];
      const status = statusOf(bucket, mirror, summary, this.#modules);
      const phaseMs = clock.now() - (this.phaseBegunAt.get(bucket) ?? clock.now());
      const waiting = mirror.phase === "waiting" && { waitingSeconds: Math.floor(phaseMs / 1_000) };
      return { ...status, writable: status.writable && isConfirmed, ...waiting };
    });
  }

  async list(): Promise<readonly MirrorStatus[]> {
    await this.#awaitConfig();
    return Promise.all(this.#all().map(([bucket, mirror]) => this.#status(bucket, mirror)));
  }

  async status(bucket: BucketName): Promise<MirrorStatus> {
    await this.#awaitConfig();
    return this.#status(bucket, this.#modules.localSite.mirror(bucket));
  }

  async apply(bucket: BucketName, action: MirrorAction): Promise<MirrorStatus> {
    await this.#retrying([bucket], () => applyAction(bucket, action, this.#modules));
    return this.#status(bucket, this.#modules.localSite.mirror(bucket));
  }

  async promote(
    buckets: readonly BucketName[],
    action: PromotionAction,
  ): Promise<readonly MirrorStatus[]> {
    const { localSite } = this.#modules;
    await this.#retrying(buckets, () => applyPromotion(buckets, action, this.#modules));
    return Promise.all(buckets.map((bucket) => this.#status(bucket, localSite.mirror(bucket))));
  }

  peerBuckets(peerUrls: readonly string[]): Promise<readonly PeerBucket[]> {
    return this.#modules.peerSite.buckets(originsOf(peerUrls));
  }

  remove(bucket: BucketName): Promise<void> {
    return this.#retrying([bucket], () => removeMirror(bucket, this.#modules));
  }

  async compare(bucket: BucketName, after: Key | undefined): Promise<MirrorComparison> {
    const { clusterConfig, localSite, peerSite } = this.#modules;
    await this.#awaitConfig();
    checkReadable(clusterConfig(), bucket);
    const page = await this.#limit.run(bucket, () =>
      peerSite.compare(bucket, localSite.mirror(bucket), after),
    );
    // This comparison is also the preview of a reseed. A reseed is refused if the peer is not the site that this one
    // was paired with (its origin), so the first page checks that.
    if (after === undefined && isWritable(page.peer))
      await checkOrigin(
        bucket,
        { local: localSite.mirror(bucket), peer: page.peer },
        this.#modules,
      );
    const differences = page.differences.map((pair) => ({
      ...pair,
      key: keyOfRecordKey(pair.key),
    }));
    // `hidden` counts the keys that were not compared, because they have expired by only one site's clock.
    return { differences, compared: page.compared, hidden: page.hidden, next: page.next };
  }

  async recent(
    bucket: BucketName,
    since: HlcTimestamp,
    after: Key | undefined,
  ): Promise<RecentKeys> {
    const { clusterConfig, feed, localSite, peerSite } = this.#modules;
    await this.#awaitConfig();
    const mirror = localSite.mirror(bucket);
    if (propertiesOf(clusterConfig(), bucket).mode !== "strong")
      return { keys: [], next: undefined };
    checkReadable(clusterConfig(), bucket);
    const isReplaced = mirror.role === "source" && mirror.phase === "diverged";
    const { pairs, next } = await this.#limit.run(bucket, async () => {
      if (isReplaced) return peerSite.compare(bucket, mirror, after);
      const page = await feed.scan(bucket, after);
      return { pairs: pairRecords(page.records, [], undefined), next: scanKeyOf(page.next) };
    });
    const keys = pairs.flatMap((pair) => {
      const version = pair.local?.versions[0];
      if (version === undefined || version.timestamp < since) return [];
      const writes = isReplaced ? replicatedWrites(pair, since) : undefined;
      return { key: keyOfRecordKey(pair.key), version, writes };
    });
    return { keys, next };
  }

  /**
   * Responds to the peer with this site's state (`SiteState`) and a page of records: none for `state`, from the change
   * feed for `changes` and `drain`, and in key order for `scan`, which a comparison uses.
   *
   * @param user also filters the response to `buckets`, a request that lists all buckets and ignores `bucket`
   */
  async serve(bucket: BucketName, bytes: Uint8Array, user = ANYBODY): Promise<Uint8Array> {
    const { clock, clusterConfig, localSite } = this.#modules;
    const request = decodeSiteRequest(bytes);
    await this.#awaitConfig();
    if (request.kind === "buckets") return encodePeerBuckets(this.#readableBuckets(user));
    const mirror = localSite.mirror(bucket);
    // An old site could not store the records. It still gets the state, from which it learns of a forced promotion.
    if (request.kind !== "state" && request.prunes !== true)
      throw outdatedSite("the site that requests the records");
    // The peer relies on this node's clock. After a promotion it writes above `timestamp`, and it dates its copy by
    // this node's wall time.
    this.#modules.checkClock();
    // A drain must not miss a write that is still in progress, so it first waits for those on all members: a barrier.
    // If that fails, the request is served as a normal one for changes, so replication continues while the promotion
    // waits.
    const afterBarrier =
      request.kind === "drain"
        ? await this.#drainBarrier(bucket, mirror).catch(() => undefined)
        : undefined;
    // Without a barrier, a member uses its own state. A coordinator-only node has none, and queries a majority.
    const { checkpoint, report, timestamp } =
      afterBarrier ??
      localSite.cached(bucket, mirror) ??
      (await localSite.queryMajority(mirror, { bucket }));
    const wallMs = clock.wallMs();
    let page = await this.#page(bucket, mirror, request, afterBarrier !== undefined);
    const { id, revision } = localSite.mirror(bucket);
    // The response shows the earlier state of the mirror, so it must not carry records that were read in a later one.
    // A scan must fail, because an empty page would mean that it has ended.
    if (id !== mirror.id || revision !== mirror.revision) {
      if (request.kind === "scan")
        throw new KvError("mirror-refused", `the mirror of '${bucket}' has just changed; retry`);
      page = NO_RECORDS;
    }
    const now = timestampOfMs(clock.wallMs());
    checkExpiredValues(page.records, { mirror, now, user });
    const properties = propertiesOf(clusterConfig(), bucket);
    const problem = report?.problem ?? report?.warning;
    return encodeSiteResponse({
      mirror,
      properties,
      wallMs,
      timestamp,
      checkpoint: await this.#checkpointForPeer(bucket, checkpoint),
      problem,
      // Tells a would-be target that this site still replicates with another; undefined if the last poll failed.
      reachesPeer: report?.peer && report.peer.id === mirror.peerId,
      requester: user === ANYBODY ? undefined : user.name,
      knowsCanonicalIds: true,
      knowsCurrentIds: isAtBaseline(clusterConfig()),
      ...page,
    });
  }

  #readableBuckets(user: User): readonly PeerBucket[] {
    const config = this.#modules.clusterConfig();
    const names = [...config.buckets.keys()].filter((name) => mayReadAll(user, name)).toSorted();
    return names.map((name) => ({ bucket: name, role: mirrorOf(config, name)?.role ?? null }));
  }

  /**
   * Waits until every member has the current configuration, and has finished the writes that it admitted under earlier
   * ones. `"settled"` makes it fail while a resync or a rebalance copies records.
   *
   * On a demoting source, each member also ends the transactions that have an intent on it. Doing so can copy an intent
   * to a member that has already responded, so a second barrier ends those copies.
   */
  async #drainBarrier(bucket: BucketName, mirror: Mirror): Promise<SiteSummary> {
    const { localSite } = this.#modules;
    if (mirror.phase === "demoting") await localSite.barrier(bucket, mirror, "settled");
    return localSite.barrier(bucket, mirror, "settled");
  }

  /**
   * The checkpoint to show to the source while this site, the target, is being promoted.
   *
   * After its first drain, the target sets `drainedRevision` to the mirror's current revision. The source becomes
   * read-only as soon as it sees that. But buckets that are promoted together become writable together, so a small one
   * would stay read-only while a large one catches up. The field is therefore hidden until all of them have drained.
   */
  async #checkpointForPeer(bucket: BucketName, checkpoint: Checkpoint): Promise<Checkpoint> {
    const { clusterConfig, localSite } = this.#modules;
    const others = [...promotedWith(clusterConfig(), bucket)].filter(([name]) => name !== bucket);
    const areReady = await Promise.all(
      others.map(
        async ([name, other]) =>
          (await localSite.checkpoint(name, other)).drainedRevision === other.revision,
      ),
    );
    return areReady.includes(false) ? { ...checkpoint, drainedRevision: undefined } : checkpoint;
  }

  /**
   * The records for a request. `after` is a key in base64url for a `scan`, and otherwise a cursor of the change feed.
   */
  async #page(
    bucket: BucketName,
    mirror: Mirror,
    { kind, after }: SiteRequest,
    isDrain: boolean,
  ): Promise<RecordPage> {
    const { clusterConfig, feed } = this.#modules;
    if (kind === "scan") {
      checkReadable(clusterConfig(), bucket);
      const key = scanKeyOf(after);
      return this.#limit.run(bucket, () => feed.scan(bucket, key));
    }
    if (kind === "state" || !isSending(mirror) || mirror.isPaused) return NO_RECORDS;
    return this.#limit.run(bucket, () =>
      feed.changes(bucket, mirror, after ?? mirror.startCursor, isDrain),
    );
  }

  /** Repeats an operator's action if it was refused and one of the mirrors has changed meanwhile. */
  async #retrying(buckets: readonly BucketName[], act: () => Promise<void>): Promise<void> {
    const snapshot = (): string =>
      JSON.stringify(buckets.map((bucket) => this.#modules.clusterConfig().mirrors?.get(bucket)));
    for (let attempt = 1; ; attempt++) {
      await this.#awaitConfig();
      const before = snapshot();
      try {
        return await act();
      } catch (error) {
        // `bucket-not-ready`: another attempt of the same `add` has started the copy while this one listed the keys.
        const hasLostRace =
          hasCode(error, "mirror-refused", "bucket-not-ready") && snapshot() !== before;
        if (!hasLostRace || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }

  async #awaitConfig(): Promise<void> {
    const until = this.#modules.clock.now() + CONFIG_WAIT_MS_MAX;
    await confirmConfig({ outcome: "not-applied", until }, this.#modules);
  }

  async #status(bucket: BucketName, mirror: Mirror): Promise<MirrorStatus> {
    const summary = await this.#modules.localSite.queryMajority(mirror, { bucket });
    return statusOf(bucket, mirror, summary, this.#modules);
  }

  #all(): readonly (readonly [BucketName, Mirror])[] {
    const all = [...(this.#modules.clusterConfig().mirrors ?? [])];
    return all
      .filter(([, { phase }]) => phase !== "removed")
      .toSorted(([a], [b]) => (a < b ? -1 : 1));
  }
}

function scanKeyOf(text: string | undefined): Key | undefined {
  return text === undefined ? undefined : parseKey(fromBase64url(text) ?? EMPTY_BYTES);
}

const NO_RECORDS: RecordPage = { records: [] };
