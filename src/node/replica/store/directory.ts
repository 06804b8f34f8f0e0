import { assert } from "../../../core/assert.ts";
import { equalBytes, hex } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../../core/hlc.ts";
import { parseActorId, type ActorId, type ClusterId, type NodeId } from "../../../core/ids.ts";
import type { Layout } from "../../../core/layout/layout.ts";
import type { Voter } from "../../../core/layout/voters.ts";
import type { DirectoryState } from "../../../core/messages/heartbeat.ts";
import { PARTITION_COUNT } from "../../../core/partition.ts";
import { recordKeyPrefix } from "../../../core/record-key.ts";
import { FORMAT_RELEASE } from "../../../core/releases/release.ts";
import type { EndedRun } from "../../../core/resync/directory-history.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { Rng } from "../../../ports/rng.ts";
import type { Storage, StorageReader, StorageWrite } from "../../../ports/storage.ts";
import { SerialQueue } from "../../background/serial-queue.ts";
import {
  FORMAT,
  FINAL_FORMAT,
  IDENTITY_KEY,
  CEILING_KEY,
  POSITION_KEY,
  identityWrite,
  parseIdentity,
  parseCeiling,
  parsePosition,
  type Identity,
  type Placement,
} from "./identity.ts";
import { indexStateWrite } from "./indexes/listing-index.ts";
import { META_RANGE, encodeMeta } from "./meta.ts";
import { STALE_TREES } from "./trees/tree-journal.ts";

const DIRECTORY_ID_BYTES = 8;
/**
 * Incarnations and actor generations increase by a random step of up to this much. A data directory that was rolled
 * back restarts from the same state as its lost run, and must not reuse that run's numbers.
 */
const COUNTER_STEP_MAX = 4_096;
/** How many past runs are remembered. Rollback detection is less precise for a peer that was down for more of them. */
const RUNS_MAX = 64;
/** Far more than a node's metadata entries: about a dozen, plus one for each peer. */
const ENTRIES_MAX = { entriesMax: 10_000, bytesMax: 64 * 1024 * 1024 };

/** Resolves when all writes are on disk. After a rejection, their outcome is unknown. */
type WriteDurably = (writes: readonly StorageWrite[]) => Promise<void>;

interface DirectoryModules {
  readonly clock: Pick<Clock, "wallMs">;
  readonly storage: Storage;
  readonly rng: Rng;
  readonly layout: Layout;
  /** The data directory holds the configuration of a finalised cluster. */
  readonly isFinal?: boolean;
  /** Opens the directory even if the layout differs: after a rebalance, or with `--accept-data-loss`. */
  readonly acceptLayout?: boolean;
  /** Stored together with the identity if this start creates the data directory. */
  readonly firstEntries?: readonly StorageWrite[];
}

/**
 * The identity of the data directory. Besides recording which release uses it, for upgrades, it has three jobs.
 *
 * It refuses a directory that belongs to another node or cluster, or whose keys were placed for other members. Reads
 * would otherwise look for acknowledged writes on nodes that never had them.
 *
 * It describes how far the directory has got (`state`): a random id, the incarnation, and the commit position, which
 * counts synced batches. Peers remember these, and so detect a wiped or restored disk (`Resync`).
 *
 * It provides the actor id, (directory id, actor generation), with which this node marks the versions that it creates.
 * What must hold: an actor is used only while every `siblings` version that it created is on this disk, because having
 * seen an actor's version means having seen all its earlier ones. Say n1 sends version A to n2, and crashes before its
 * own disk has A. If n1 kept its actor, its next version B of that key would imply A, and the merge on n2 would discard
 * A although nobody had superseded it. So the actor changes at every start that does not follow a clean shutdown, after
 * a data loss (`replaceId`), and whenever such versions are deleted or may be missing (`renewActor`).
 */
export class Directory {
  /** The timestamp ceiling of the earlier runs. This run must assign higher timestamps. */
  readonly ceiling: HlcTimestamp;
  /** This start created the data directory. */
  readonly isNew: boolean;
  /** This start created it from the records of a corrupt database. */
  readonly isSalvaged: boolean;
  readonly #modules: DirectoryModules;
  /** Writes directly to the storage. Use only while nothing else writes to it. */
  readonly #writeDirectly: WriteDurably = (writes) =>
    this.#modules.storage.batch(writes, { sync: true });
  #identity: Identity;
  /** Cached from the identity, because every write needs it. */
  #actor: ActorId;
  #format: number;
  #position: number;
  readonly #identityChanges = new SerialQueue();
  #isAwaitingNewId = false;

  private constructor(
    modules: DirectoryModules,
    found: { identity: Identity; ceiling: HlcTimestamp; position: number; start: Start },
  ) {
    this.#modules = modules;
    this.#identity = found.identity;
    this.#actor = actorOf(found.identity);
    this.#format = found.identity.format;
    this.#position = found.position;
    this.ceiling = found.ceiling;
    this.isNew = found.start !== "continued";
    this.isSalvaged = found.start === "salvaged";
  }

  /**
   * Checks the stored identity, or creates one, and stores the incarnation of this run with fsync.
   *
   * @throws KvError `directory-refused`, before anything is written
   */
  static async open(
    { clusterId, nodeId }: { clusterId: ClusterId; nodeId: NodeId },
    modules: DirectoryModules,
  ): Promise<Directory> {
    const { storage, rng, layout, acceptLayout = false, firstEntries = [] } = modules;
    const nowMs = modules.clock.wallMs();
    const [identityBytes, ceilingBytes, positionBytes] = await storage.getMany([
      IDENTITY_KEY,
      CEILING_KEY,
      POSITION_KEY,
    ]);
    const found = identityBytes === undefined ? undefined : parseIdentity(identityBytes);
    if (found !== undefined) checkOwner(found, { clusterId, nodeId });
    const placement = placementOf(layout);
    const hasOtherLayout =
      (found?.placement?.hash ?? placement.hash) !== placement.hash && !acceptLayout;
    const startsEmpty = (hasOtherLayout || found === undefined) && !(await hasRecords(storage));
    if (hasOtherLayout && !startsEmpty && found?.placement !== undefined)
      refuseOtherLayout(found.placement, placement);
    const start = startOf(found, startsEmpty);
    const isNew = start !== "continued";
    // The identity that this run continues.
    const before = isNew ? undefined : found;
    const ceiling = ceilingBytes === undefined ? NO_TIMESTAMP : parseCeiling(ceilingBytes);
    const position = isNew || positionBytes === undefined ? 0 : parsePosition(positionBytes);
    // A reinitialised data directory loses the metadata of its previous cluster below, including finalisation.
    const isFinal = modules.isFinal === true && start !== "reinitialised";
    const identity: Identity = {
      format: isFinal ? FINAL_FORMAT : (before?.format ?? FORMAT),
      clusterId,
      nodeId,
      directoryId: before?.directoryId ?? hex(rng.bytes(DIRECTORY_ID_BYTES)),
      ...(before === undefined ? FIRST_COUNTERS : countersAfter(before, position, rng)),
      clean: false,
      placement,
      claims: before?.claims,
      keepsTrees: true,
      keepsListingIndex: true,
      release: FORMAT_RELEASE,
      // A salvaged data directory has no identity, but has records that another release may have written.
      since: startsEmpty ? 0 : sinceOf(found, nowMs),
    };
    assert(start !== "reinitialised" || startsEmpty, "only an empty directory is reinitialised");
    const staleMetadata = start === "reinitialised" ? await metadataDeletions(storage) : [];
    const writes = [...staleMetadata, identityWrite(identity), ...(isNew ? firstEntries : [])];
    writes.push(...derivedStateWrites(start, found));
    // Uses fsync, because a new database fails to open if it loses power before its first synced write.
    await storage.batch(writes, { sync: true });
    return new Directory(modules, { identity, ceiling, position, start });
  }

  /**
   * Whether a database belongs to this node; `unknown` if its identity cannot be read.
   * @throws KvError `directory-refused`
   */
  static async ownership(
    { clusterId, nodeId }: { clusterId: ClusterId; nodeId: NodeId },
    storage: StorageReader,
  ): Promise<"own" | "unknown"> {
    try {
      const [bytes] = await storage.getMany([IDENTITY_KEY]);
      if (bytes === undefined) return "unknown";
      checkOwner(parseIdentity(bytes), { clusterId, nodeId });
      return "own";
    } catch (error) {
      if (error instanceof KvError && error.code === "directory-refused") throw error;
      return "unknown";
    }
  }

  /** The timestamp ceiling, which a replacement data directory must stay above; undefined if it cannot be read. */
  static async ceilingOf(storage: StorageReader): Promise<HlcTimestamp | undefined> {
    try {
      const [bytes] = await storage.getMany([CEILING_KEY]);
      return bytes === undefined ? undefined : parseCeiling(bytes);
    } catch {
      return undefined;
    }
  }

  static ceilingWrite(ceiling: HlcTimestamp): StorageWrite {
    return { key: CEILING_KEY, value: encodeMeta(CEILING_KEY, ceiling) };
  }

  get actor(): ActorId {
    return this.#actor;
  }

  /** The state reported in heartbeats. Peers remember it, and so can detect when this node later has less data. */
  get state(): DirectoryState {
    const { directoryId, startEpoch } = this.#identity;
    return { directoryId, startEpoch, position: this.#position };
  }

  /**
   * When this release took the directory over from another, in Unix milliseconds; 0 in a new cluster. The delay
   * before an upgrade is finalised automatically counts from the latest such time among the members
   * (`autoFinaliseAtMs`).
   */
  get releaseSinceMs(): number {
    return this.#identity.since ?? 0;
  }

  /** The previous runs, oldest first. */
  get runs(): readonly EndedRun[] {
    return this.#identity.runs ?? [];
  }

  /** The write of the next commit position. It goes into every synced batch whose loss peers must be able to detect. */
  positionWrite(): { readonly key: Uint8Array; readonly value: Uint8Array } {
    return { key: POSITION_KEY, value: encodeMeta(POSITION_KEY, this.#position + 1) };
  }

  /** Call this when the batch with {@link positionWrite} is on disk. */
  advance(): void {
    this.#position += 1;
  }

  /**
   * Switches to a new actor. As after a crash, the node may have lost versions from a write whose outcome is unknown.
   *
   * @param store must be the commit queue once that is running, because the queue has to see every failed batch.
   */
  async renewActor(store: WriteDurably = this.#writeDirectly): Promise<void> {
    const { rng } = this.#modules;
    await this.#update((current) => ({ ...current, actorEpoch: nextCounter(current, rng) }), {
      store,
    });
  }

  /**
   * Gives the data directory a new id, because it is missing acknowledged writes and it is unknown which incarnations
   * it has used. `entries` are stored atomically with the new identity.
   *
   * @param store as for {@link renewActor}
   * @param claims whether the new id takes over the lost one's vote; see {@link Directory.claims}
   */
  async replaceId(
    entries: readonly StorageWrite[],
    store: WriteDurably = this.#writeDirectly,
    { claims }: { readonly claims?: true } = {},
  ): Promise<void> {
    this.#isAwaitingNewId = true;
    const directoryId = hex(this.#modules.rng.bytes(DIRECTORY_ID_BYTES));
    const newId = { directoryId, ...FIRST_COUNTERS, claims };
    await this.#update((current) => ({ ...current, ...newId }), { entries, store });
    this.#isAwaitingNewId = false;
  }

  /** The identity with which this node votes on the cluster configuration. A directory known to lack data has none. */
  get voter(): Voter {
    const { claims = false, directoryId } = this.#identity;
    return { directory: this.#isAwaitingNewId ? undefined : directoryId, claims };
  }

  /**
   * Whether this directory takes over the vote of the node's lost one, because an operator has accepted the data loss.
   */
  get claims(): boolean {
    return this.#identity.claims === true;
  }

  /** Drops the claim once the configuration lists this directory, or it could later take the vote from a successor. */
  async dropClaim(store: WriteDurably): Promise<void> {
    await this.#update((current) => ({ ...current, claims: undefined }), { store });
  }

  /** The directory is known to be missing data, but its new id is not stored yet, so peers still trust the old one. */
  get isAwaitingNewId(): boolean {
    return this.#isAwaitingNewId;
  }

  /**
   * Stores the configuration of a finalised cluster, and locks out release 0.1.0 in the same batch. If the batch fails,
   * the configuration may still be on disk, so the next identity write has the new format regardless.
   */
  async finalise(entries: readonly StorageWrite[], store: WriteDurably): Promise<void> {
    this.#format = FINAL_FORMAT;
    await this.#update((current) => current, { entries, store });
  }

  /** Changes the identity. Changes run serially, so that none overwrites another. */
  #update(
    next: (current: Identity) => Identity,
    {
      entries = [],
      store,
    }: { readonly entries?: readonly StorageWrite[]; readonly store: WriteDurably },
  ): Promise<void> {
    const apply = async (): Promise<void> => {
      const identity = { ...next(this.#identity), format: this.#format };
      await store([identityWrite(identity), ...entries]);
      this.#identity = identity;
      this.#actor = actorOf(identity);
    };
    return this.#identityChanges.run(apply);
  }

  /**
   * Records a clean shutdown, so that the next start keeps the actor. Call this after the last commit.
   *
   * @param lastAssigned replaces the timestamp ceiling, so that the next start need not wait for the clock to pass it
   * @param hasCapacity false if the disk is too full for a flush
   */
  async close(lastAssigned: HlcTimestamp, { hasCapacity = true } = {}): Promise<void> {
    assert(lastAssigned >= this.ceiling, "the ceiling still covers the timestamps of earlier runs");
    const clean = identityWrite({ ...this.#identity, format: this.#format, clean: true });
    const { storage } = this.#modules;
    // The next start then has no log to replay, and buffered batches in an earlier log are durable too.
    if (hasCapacity) await storage.flush();
    await storage.batch([clean, Directory.ceilingWrite(lastAssigned)], { sync: true });
  }
}

/** What a start does with the data directory that it finds. */
type Start =
  /** It has no identity and no records. */
  | "created"
  /** It has records but no identity, because they were salvaged from a damaged database. */
  | "salvaged"
  /** It has an identity for another layout, but no records. This lets an operator correct a wrong initial peer list. */
  | "reinitialised"
  /** It has an identity for this layout, or for one that is accepted. */
  | "continued";

/** @param startsEmpty the directory has no records, and has either no identity or one for another layout */
function startOf(found: Identity | undefined, startsEmpty: boolean): Start {
  if (found === undefined) return startsEmpty ? "created" : "salvaged";
  return startsEmpty ? "reinitialised" : "continued";
}

/** The Merkle trees and the listing index do not match records that were salvaged, or written by a release without them. */
function derivedStateWrites(start: Start, found: Identity | undefined): readonly StorageWrite[] {
  if (start === "created") return [indexStateWrite("complete")];
  return [
    ...(found?.keepsTrees === true ? [] : [STALE_TREES]),
    ...(found?.keepsListingIndex === true ? [] : [indexStateWrite(undefined)]),
  ];
}

type Counters = Pick<Identity, "startEpoch" | "actorEpoch" | "runs">;

const FIRST_COUNTERS: Counters = { startEpoch: 1, actorEpoch: 1, runs: [] };

/** @param position the commit position at the end of the previous run */
function countersAfter(before: Identity, position: number, rng: Rng): Counters {
  const incarnation = nextCounter(before, rng);
  return {
    startEpoch: incarnation,
    actorEpoch: before.clean ? actorGenerationOf(before) : incarnation,
    runs: [...(before.runs ?? []), { epoch: before.startEpoch, position }].slice(-RUNS_MAX),
  };
}

/** The next value of `Identity.since`: unchanged if this release also ran last, and otherwise now. */
function sinceOf(found: Identity | undefined, nowMs: number): number {
  if (found?.release !== FORMAT_RELEASE) return nowMs;
  // A time in the future means that the clock was wrong when it was stored.
  return Math.min(found.since ?? nowMs, nowMs);
}

function nextCounter(current: Identity, rng: Rng): number {
  const step = 1 + Math.floor(rng.fraction() * COUNTER_STEP_MAX);
  return Math.max(current.startEpoch, actorGenerationOf(current)) + step;
}

/** 24 hex digits: 16 of the directory id, then 8 of the actor generation. */
function actorOf(identity: Identity): ActorId {
  return parseActorId(
    identity.directoryId + actorGenerationOf(identity).toString(16).padStart(8, "0"),
  );
}

function actorGenerationOf({ actorEpoch, startEpoch }: Identity): number {
  return actorEpoch ?? startEpoch;
}

function checkOwner(identity: Identity, expected: { clusterId: string; nodeId: string }): void {
  const refuse = (what: string): never => {
    throw new KvError("directory-refused", `the data directory ${what}`);
  };
  if (identity.clusterId !== expected.clusterId) {
    refuse(
      `belongs to cluster '${identity.clusterId}', not '${expected.clusterId}'; check --data and --cluster-id`,
    );
  }
  if (identity.nodeId !== expected.nodeId) {
    refuse(`belongs to node '${identity.nodeId}', not '${expected.nodeId}'; check --data and --id`);
  }
}

function placementOf({ epoch, members }: Layout): Placement {
  const named = members.map(({ id, zone }) => (zone === undefined ? id : `${id}@${zone}`));
  return { hash: epoch.hash, members: named.join(",") };
}

/**
 * Deletes the metadata of the previous cluster when a data directory is reinitialised. Above all, an old configuration
 * with a higher version would replace the members' own. The timestamp ceiling is kept, because timestamps must keep
 * increasing.
 */
async function metadataDeletions(storage: Storage): Promise<readonly StorageWrite[]> {
  const { entries } = await storage.scan(META_RANGE, ENTRIES_MAX);
  return entries
    .filter(({ key }) => !equalBytes(key, CEILING_KEY))
    .map(({ key }) => ({ key, value: undefined }));
}

async function hasRecords(storage: Storage): Promise<boolean> {
  const range = { after: recordKeyPrefix(0), before: recordKeyPrefix(PARTITION_COUNT) };
  const { entries, ended } = await storage.scan(range, { entriesMax: 1, bytesMax: 1 });
  // A scan that stopped early may have missed a record, so the doubt counts as having one.
  return entries.length > 0 || !ended;
}

/** With a different layout, reads would look for acknowledged writes on nodes that never had them. */
function refuseOtherLayout(before: Placement, current: Placement): never {
  const other =
    before.members === current.members
      ? "and this release places keys differently from the one that wrote them"
      : `not ${current.members}`;
  throw new KvError(
    "directory-refused",
    `the keys in the data directory were placed on the members ${before.members}, ${other}: reads would miss some of them. Start with the original --peers and release`,
  );
}
