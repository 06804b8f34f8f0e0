import { equalBytes, hex } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import { FINAL_RELEASE } from "../../core/releases/features.ts";
import { isTimestamp, NO_TIMESTAMP } from "../../core/hlc.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import { parseActorId } from "../../core/ids.ts";
import type { ActorId, ClusterId, NodeId } from "../../core/ids.ts";
import type { Layout } from "../../core/layout/layout.ts";
import type { Voter } from "../../core/layout/voters.ts";
import { PARTITION_COUNT } from "../../core/partition.ts";
import type { DirectoryState } from "../../core/messages/heartbeat.ts";
import type { EndedRun } from "../../core/resync/directory-history.ts";
import { recordKeyPrefix } from "../../core/record-key.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import { SerialQueue } from "../serial-queue.ts";
import { META_RANGE, metaKey, encodeMeta, decodeMeta } from "./meta.ts";

const FORMAT = 1;
/** Of the directories of a final cluster: release 0.1.0 refuses them, instead of taking for damage what it cannot read. */
const FINAL_FORMAT = 2;
const DIRECTORY_ID_BYTES = 8;
/**
 * Epochs grow by up to this much at random. A directory that was rolled back begins where its lost run began, and must
 * not go on under that one's numbers.
 */
const EPOCH_STEP_MAX = 4_096;
/** Runs whose end is remembered. A peer that was away for more of them is believed less exactly. */
const RUNS_MAX = 64;
const IDENTITY_KEY = metaKey("identity");
const LEASE_KEY = metaKey("lease");
const POSITION_KEY = metaKey("position");
/** Far more than a node keeps about itself: a dozen, and one for each peer. */
const ENTRIES_MAX = { entriesMax: 10_000, bytesMax: 64 * 1024 * 1024 };

interface Identity {
  readonly format: number;
  readonly clusterId: string;
  readonly nodeId: string;
  /** Random, made with the directory: 16 hex digits. */
  readonly directoryId: string;
  /** Greater with every start. */
  readonly startEpoch: number;
  /** Part of the actor's name. Absent if an earlier version wrote the entry: it was the start epoch. */
  readonly actorEpoch?: number;
  /** The runs before this one, the last at the end. */
  readonly runs?: readonly EndedRun[];
  /** The last run ended by {@link Directory.close}, so the directory knows of everything that it minted. */
  readonly clean: boolean;
  /** The layout that placed its keys. Absent if an earlier version made the directory. */
  readonly placement?: Placement;
  /** The release that uses it, without its patches. Release 0.1.0 drops this and `since` at each start. */
  readonly release?: string;
  /** Since when no other release has used it, in milliseconds since 1970; 0 if none ever did. */
  readonly since?: number;
  /** See {@link Directory.claims}. */
  readonly claims?: boolean | undefined;
}

interface Placement {
  /** The hash of the layout's epoch. */
  readonly hash: number;
  /** The members' ids with their zones, for people to read. */
  readonly members: string;
}

/** Resolves when all writes are on the disk. After a rejection they may be there or not. */
type Store = (writes: readonly StorageWrite[]) => Promise<void>;

interface DirectoryModules {
  readonly clock: Pick<Clock, "wallMs">;
  readonly storage: Storage;
  readonly rng: Rng;
  readonly layout: Layout;
  /** The directory has the document of a final cluster. */
  readonly isFinal?: boolean;
  /** Goes on with the directory under another layout, although some keys may not be found any more. */
  readonly acceptLayout?: boolean;
  /** Stored together with the identity of a directory that is made by this start. */
  readonly firstEntries?: readonly StorageWrite[];
}

/**
 * What a data directory says of itself. Its actor is (random directory id, epoch). Each start that cannot prove a
 * clean stop before it gives the actor a new epoch by a synced write. So a node that may have forgotten something
 * that it minted goes on under a new actor.
 */
export class Directory {
  /** Stamps up to this one may have been minted by an earlier run. */
  readonly lease: HlcTimestamp;
  /** No identity was found: this start made the directory. */
  readonly isNew: boolean;
  readonly #modules: DirectoryModules;
  /** For use while nobody else writes to the storage. */
  readonly #storeAlone: Store = (writes) => this.#modules.storage.batch(writes, { sync: true });
  #identity: Identity;
  /** That of the identity. Every write asks for it. */
  #actor: ActorId;
  #format: number;
  #position: number;
  readonly #becoming = new SerialQueue();
  #isForsaken = false;

  private constructor(
    modules: DirectoryModules,
    found: { identity: Identity; lease: HlcTimestamp; position: number; isNew: boolean },
  ) {
    this.#modules = modules;
    this.#identity = found.identity;
    this.#actor = actorOf(found.identity);
    this.#format = found.identity.format;
    this.#position = found.position;
    this.lease = found.lease;
    this.isNew = found.isNew;
  }

  /** @throws KvError `directory-refused`, before anything is written. */
  static async open(
    { clusterId, nodeId }: { clusterId: ClusterId; nodeId: NodeId },
    modules: DirectoryModules,
  ): Promise<Directory> {
    const { storage, rng, layout, acceptLayout = false, firstEntries = [] } = modules;
    const nowMs = modules.clock.wallMs();
    const [identityBytes, leaseBytes, positionBytes] = await storage.getMany([
      IDENTITY_KEY,
      LEASE_KEY,
      POSITION_KEY,
    ]);
    const found = identityBytes === undefined ? undefined : parseIdentity(identityBytes);
    if (found !== undefined) checkOwner(found, { clusterId, nodeId });
    const placement = placementOf(layout);
    const isMoved = (found?.placement?.hash ?? placement.hash) !== placement.hash && !acceptLayout;
    // A peer list that was wrong at first can be corrected: a directory that holds no key is made anew.
    const isEmpty = (isMoved || found === undefined) && !(await holdsRecords(storage));
    const before = isMoved && isEmpty ? undefined : found;
    if (before?.placement !== undefined && isMoved) refusePlaced(before.placement, placement);
    const lease = leaseBytes === undefined ? NO_TIMESTAMP : parseLease(leaseBytes);
    const isNew = before === undefined;
    const position = isNew || positionBytes === undefined ? 0 : parsePosition(positionBytes);
    // What a directory that is made anew knew of its former cluster is forgotten below.
    const isFinal = modules.isFinal === true && (found === undefined || !isNew);
    const identity: Identity = {
      format: isFinal ? FINAL_FORMAT : (before?.format ?? FORMAT),
      clusterId,
      nodeId,
      directoryId: before?.directoryId ?? hex(rng.bytes(DIRECTORY_ID_BYTES)),
      ...(before === undefined ? FIRST_EPOCHS : epochsAfter(before, position, rng)),
      clean: false,
      placement,
      claims: before?.claims,
      release: FINAL_RELEASE,
      // A salvaged directory has no identity, but holds what another release may have written.
      since: isEmpty ? 0 : sinceOf(found, nowMs),
    };
    const forgotten = isNew && found !== undefined ? await removals(storage) : [];
    // Synced, because a new database does not open again if it loses power before its first synced write.
    const writes = [...forgotten, identityWrite(identity), ...(isNew ? firstEntries : [])];
    await storage.batch(writes, { sync: true });
    return new Directory(modules, { identity, lease, position, isNew });
  }

  /**
   * Whether a database is this node's, as far as its identity can be read.
   * @throws KvError `directory-refused`
   */
  static async ownership(
    { clusterId, nodeId }: { clusterId: ClusterId; nodeId: NodeId },
    storage: Storage,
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

  /** The stored lease, above which a later directory of this node has to mint; undefined when it cannot be read. */
  static async leaseOf(storage: Storage): Promise<HlcTimestamp | undefined> {
    try {
      const [bytes] = await storage.getMany([LEASE_KEY]);
      return bytes === undefined ? undefined : parseLease(bytes);
    } catch {
      return undefined;
    }
  }

  static leaseWrite(lease: HlcTimestamp): StorageWrite {
    return { key: LEASE_KEY, value: encodeMeta(LEASE_KEY, lease) };
  }

  get actor(): ActorId {
    return this.#actor;
  }

  /** What this node announces. Its peers remember it, and so find out when a later directory of this node has less. */
  get state(): DirectoryState {
    const { directoryId, startEpoch } = this.#identity;
    return { directoryId, startEpoch, position: this.#position };
  }

  /** Since when no earlier release has used it, in milliseconds since 1970; 0 if none ever did. */
  get since(): number {
    return this.#identity.since ?? 0;
  }

  /** The runs before this one, the last at the end. */
  get runs(): readonly EndedRun[] {
    return this.#identity.runs ?? [];
  }

  /** Part of each synced batch of records: the number of such batches, this one included. */
  positionWrite(): { readonly key: Uint8Array; readonly value: Uint8Array } {
    return { key: POSITION_KEY, value: encodeMeta(POSITION_KEY, this.#position + 1) };
  }

  /** To be called when the batch with {@link positionWrite} is on the disk. */
  advance(): void {
    this.#position += 1;
  }

  /**
   * Gives the node a new actor: as after a crash, it may have forgotten something that a failed write left in doubt.
   *
   * @param store the commit queue once the node commits, because the queue must hear of a batch that fails.
   */
  async renew(store: Store = this.#storeAlone): Promise<void> {
    const { rng } = this.#modules;
    await this.#become((now) => ({ ...now, actorEpoch: nextEpoch(now, rng) }), { store });
  }

  /**
   * Gives the directory a new id, because it lacks what its node once acknowledged, and nobody knows which epochs
   * it has forgotten. `entries` are stored with the new identity or not at all.
   *
   * @param store as for {@link renew}
   */
  async replace(
    entries: readonly StorageWrite[],
    store: Store = this.#storeAlone,
    { claims }: { readonly claims?: true } = {},
  ): Promise<void> {
    this.#isForsaken = true;
    const directoryId = hex(this.#modules.rng.bytes(DIRECTORY_ID_BYTES));
    const renamed = { directoryId, ...FIRST_EPOCHS, claims };
    await this.#become((now) => ({ ...now, ...renamed }), { entries, store });
    this.#isForsaken = false;
  }

  /** By what the node votes on the cluster document. */
  get voter(): Voter {
    const { claims = false, directoryId } = this.#identity;
    return { directory: this.#isForsaken ? undefined : directoryId, claims };
  }

  /** It votes in place of the node's former directory, because an operator has accepted that data is lost. */
  get claims(): boolean {
    return this.#identity.claims === true;
  }

  /** The cluster document names this directory by now, so that no other one is replaced by it. */
  async admitted(store: Store): Promise<void> {
    await this.#become((now) => ({ ...now, claims: undefined }), { store });
  }

  /** It lacks something, and still has the id by which others rely on it. */
  get isForsaken(): boolean {
    return this.#isForsaken;
  }

  /**
   * Stores the document of a final cluster, and shuts release 0.1.0 out by the same batch. If the batch fails, the
   * document may be on the disk, so the next entry shuts it out in any case.
   */
  async finalise(entries: readonly StorageWrite[], store: Store): Promise<void> {
    this.#format = FINAL_FORMAT;
    await this.#become((now) => now, { entries, store });
  }

  /** Changes the identity. Changes are made one after the other, so none undoes what another has just stored. */
  #become(
    next: (now: Identity) => Identity,
    { entries = [], store }: { readonly entries?: readonly StorageWrite[]; readonly store: Store },
  ): Promise<void> {
    const become = async (): Promise<void> => {
      const identity = { ...next(this.#identity), format: this.#format };
      await store([identityWrite(identity), ...entries]);
      this.#identity = identity;
      this.#actor = actorOf(identity);
    };
    return this.#becoming.run(become);
  }

  /** Proves to the next start that nothing was forgotten. Call it after the last commit. */
  async close(lastAssigned: HlcTimestamp, { hasCapacity = true } = {}): Promise<void> {
    const clean = identityWrite({ ...this.#identity, format: this.#format, clean: true });
    const { storage } = this.#modules;
    // LevelDB passes over what has rotted in its log, and does not say so. What is in a table is found damaged.
    if (hasCapacity) await storage.flush();
    await storage.batch([clean, Directory.leaseWrite(lastAssigned)], { sync: true });
  }
}

type Epochs = Pick<Identity, "startEpoch" | "actorEpoch" | "runs">;

const FIRST_EPOCHS: Epochs = { startEpoch: 1, actorEpoch: 1, runs: [] };

/** @param position what the directory holds, now that the run before has ended */
function epochsAfter(before: Identity, position: number, rng: Rng): Epochs {
  const startEpoch = nextEpoch(before, rng);
  return {
    startEpoch,
    actorEpoch: before.clean ? actorEpochOf(before) : startEpoch,
    runs: [...(before.runs ?? []), { epoch: before.startEpoch, position }].slice(-RUNS_MAX),
  };
}

function sinceOf(found: Identity | undefined, nowMs: number): number {
  const isSame = found?.release === FINAL_RELEASE;
  // If it lies ahead, the clock was wrong at the time.
  return Math.min(isSame ? (found.since ?? nowMs) : nowMs, nowMs);
}

function nextEpoch(now: Identity, rng: Rng): number {
  const step = 1 + Math.floor(rng.fraction() * EPOCH_STEP_MAX);
  return Math.max(now.startEpoch, actorEpochOf(now)) + step;
}

function actorOf(identity: Identity): ActorId {
  return parseActorId(identity.directoryId + actorEpochOf(identity).toString(16).padStart(8, "0"));
}

function actorEpochOf({ actorEpoch, startEpoch }: Identity): number {
  return actorEpoch ?? startEpoch;
}

function identityWrite(identity: Identity): StorageWrite {
  return { key: IDENTITY_KEY, value: encodeMeta(IDENTITY_KEY, identity) };
}

function parseIdentity(bytes: Uint8Array): Identity {
  const value = decodeMeta(IDENTITY_KEY, bytes);
  // Checked first, because a newer format may have other fields.
  const format = formatOf(value);
  if (format !== undefined && format > FINAL_FORMAT) {
    throw new KvError(
      "directory-refused",
      `the data directory has format ${format}, but this release reads formats up to ${FINAL_FORMAT}; run a newer release`,
    );
  }
  if (!isIdentity(value)) {
    throw new KvError("directory-damaged", "the data directory's identity entry is damaged");
  }
  return value;
}

function formatOf(value: unknown): number | undefined {
  if (typeof value !== "object" || value === null || !("format" in value)) return undefined;
  return typeof value.format === "number" ? value.format : undefined;
}

function isIdentity(value: unknown): value is Identity {
  if (typeof value !== "object" || value === null) return false;
  const fields = new Map<string, unknown>(Object.entries(value));
  return (
    [FORMAT, FINAL_FORMAT].includes(Number(fields.get("format"))) &&
    typeof fields.get("clusterId") === "string" &&
    typeof fields.get("nodeId") === "string" &&
    typeof fields.get("directoryId") === "string" &&
    typeof fields.get("startEpoch") === "number" &&
    ["number", "undefined"].includes(typeof fields.get("actorEpoch")) &&
    areRuns(fields.get("runs")) &&
    typeof fields.get("clean") === "boolean" &&
    isPlacement(fields.get("placement")) &&
    ["string", "undefined"].includes(typeof fields.get("release")) &&
    ["number", "undefined"].includes(typeof fields.get("since"))
  );
}

function areRuns(value: unknown): boolean {
  if (value === undefined) return true;
  if (!Array.isArray(value)) return false;
  return value.every((run: unknown) => {
    if (typeof run !== "object" || run === null) return false;
    const fields = new Map<string, unknown>(Object.entries(run));
    return ["epoch", "position"].every((name) => typeof fields.get(name) === "number");
  });
}

function isPlacement(value: unknown): boolean {
  if (value === undefined) return true;
  if (typeof value !== "object" || value === null) return false;
  const fields = new Map<string, unknown>(Object.entries(value));
  return typeof fields.get("hash") === "number" && typeof fields.get("members") === "string";
}

function parseLease(bytes: Uint8Array): HlcTimestamp {
  const value = decodeMeta(LEASE_KEY, bytes);
  if (typeof value !== "number" || !isTimestamp(value)) {
    throw new KvError("directory-damaged", "the data directory's timestamp lease entry is damaged");
  }
  return value;
}

function parsePosition(bytes: Uint8Array): number {
  const value = decodeMeta(POSITION_KEY, bytes);
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) {
    throw new KvError("directory-damaged", "the data directory's commit position entry is damaged");
  }
  return value;
}

function checkOwner(identity: Identity, mine: { clusterId: string; nodeId: string }): void {
  const refuse = (what: string): never => {
    throw new KvError("directory-refused", `the data directory ${what}`);
  };
  if (identity.clusterId !== mine.clusterId) {
    refuse(
      `belongs to cluster '${identity.clusterId}', not '${mine.clusterId}'; check --data and --cluster-id`,
    );
  }
  if (identity.nodeId !== mine.nodeId) {
    refuse(`belongs to node '${identity.nodeId}', not '${mine.nodeId}'; check --data and --id`);
  }
}

function placementOf({ epoch, members }: Layout): Placement {
  const named = members.map(({ id, zone }) => (zone === undefined ? id : `${id}@${zone}`));
  return { hash: epoch.hash, members: named.join(",") };
}

/**
 * A directory that is made anew forgets what it knew of its former cluster, above all the document: with a later version
 * than the members', that one would replace theirs. It keeps its lease, because stamps must go on rising.
 */
async function removals(storage: Storage): Promise<readonly StorageWrite[]> {
  const { entries } = await storage.scan(META_RANGE, ENTRIES_MAX);
  return entries
    .filter(({ key }) => !equalBytes(key, LEASE_KEY))
    .map(({ key }) => ({ key, value: undefined }));
}

async function holdsRecords(storage: Storage): Promise<boolean> {
  const range = { after: recordKeyPrefix(0), before: recordKeyPrefix(PARTITION_COUNT) };
  const { entries, ended } = await storage.scan(range, { entriesMax: 1, bytesMax: 1 });
  return entries.length > 0 || !ended;
}

/** Under another layout, reads would look for acknowledged writes on nodes that never had them. */
function refusePlaced(before: Placement, now: Placement): never {
  const other =
    before.members === now.members
      ? "and this release places keys differently"
      : `not ${now.members}`;
  throw new KvError(
    "directory-refused",
    `the keys in the data directory were placed on the members ${before.members}, ${other}: reads would miss some of them. Start with the original --peers and release`,
  );
}
