import { majority } from "../../core/buckets/bucket.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterDocument } from "../../core/layout/cluster-document.ts";
import type { Heartbeat, RememberedDirectory } from "../../core/messages/heartbeat.ts";
import { contradicts, idsOf, withId } from "../../core/resync/memory.ts";
import { coversCopy } from "../../core/resync/sources.ts";
import type { Storage, StorageWrite } from "../../ports/storage.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Directory } from "../store/directory.ts";
import { NOTHING_MISSING, parseResyncEntry, RESYNC_KEY, resyncWrite } from "./resync-entry.ts";
import type { ResyncCause, ResyncEntry } from "./resync-entry.ts";

export interface WholenessOptions {
  readonly id: NodeId;
  /** Accepts, for this start, that data is lost, and takes the directory for whole. */
  readonly acceptDataLoss: boolean;
}

interface WholenessModules {
  readonly directory: Directory;
  readonly document: () => ClusterDocument;
  readonly isBehind: () => boolean;
  /** Stores entries, synced, all of them or none. */
  readonly put: (...writes: readonly StorageWrite[]) => Promise<void>;
  readonly telemetry: Telemetry;
}

/**
 * Knows which partitions of this node's directory may lack what the node once acknowledged. Such a partition
 * answers no read and no learn until it has been copied from enough others. The directory cannot find this out by
 * itself: what tells is that it is new, or that a peer remembers more of this node than it has.
 * docs/design/001-resynchronising.md has the reasons.
 */
export class Wholeness {
  readonly areArriving = false;
  readonly #options: WholenessOptions;
  readonly #modules: WholenessModules;
  /** By which the partitions that are not missing were copied. */
  #document: ClusterDocument;
  #entry: ResyncEntry;
  #missing: Set<number>;
  /** Counts how often everything became missing: copies from before that prove nothing any more. */
  #generation = 0;
  /** Everything was missing at some time in this run, which covers whatever else peers remember. */
  #isRenewed: boolean;
  /** What is known here is on the disk, or on its way there. */
  #isStored = true;
  /** The directory gets a new id together with the next entry that is stored. */
  #needsNewId = false;
  readonly #heard = new Set<NodeId>();
  /** Peers that know this directory, and no other one of this node. */
  readonly #confirmed = new Set<NodeId>();
  #isBecomingFirst = false;
  #onChange: () => void = () => {};

  private constructor(options: WholenessOptions, modules: WholenessModules, entry: ResyncEntry) {
    this.#options = options;
    this.#modules = modules;
    this.#document = modules.document();
    this.#entry = entry;
    this.#missing = new Set(entry.missing);
    this.#isRenewed = modules.directory.isNew || options.acceptDataLoss;
    this.#show();
  }

  /** @throws KvError `directory-damaged` */
  static async open(
    options: WholenessOptions,
    modules: WholenessModules & { readonly storage: Storage },
  ): Promise<Wholeness> {
    const [bytes] = await modules.storage.getMany([RESYNC_KEY]);
    const entry = bytes === undefined ? NOTHING_MISSING : parseResyncEntry(bytes);
    if (!options.acceptDataLoss) return new Wholeness(options, modules, entry);
    const { directory, telemetry } = modules;
    const accepted = {
      cause: undefined,
      missing: [],
      predecessors: withId(entry.predecessors, directory.state.directoryId),
    };
    await directory.replace([resyncWrite(accepted)], undefined, { claims: true });
    telemetry.log.warn(
      { partitions: entry.missing.length },
      "data loss accepted: writes that only this node's lost directory held are gone, and reads do not report it",
    );
    return new Wholeness(options, modules, accepted);
  }

  isWhole(partition: number): boolean {
    return !this.#missing.has(partition);
  }

  get isWholeEverywhere(): boolean {
    return this.#missing.size === 0;
  }

  /** Partitions to be copied now. None until it is known whether there is anything to copy, and what. */
  get toCopy(): readonly number[] {
    const isOpen = this.#entry.cause === "new" || this.#modules.isBehind();
    return isOpen ? [] : [...this.#missing];
  }

  get missing(): ReadonlySet<number> {
    return this.#missing;
  }

  get cause(): ResyncCause | undefined {
    return this.#entry.cause;
  }

  get generation(): number {
    return this.#generation;
  }

  /** Peers that have yet to say whether they know another directory of this node. */
  get yetToConfirm(): readonly NodeId[] {
    if (this.#entry.cause !== "new") return [];
    const silent = this.#peers().filter((peer) => !this.#confirmed.has(peer));
    return silent.length > 0 && this.#isKnownToJoin ? [] : silent;
  }

  /**
   * A majority says that this node is only joining, and that it had no other directory. So nothing was ever counted on
   * that it could lack: it has yet to copy what it is to hold, and members that are away hold up nothing.
   */
  get #isKnownToJoin(): boolean {
    const { layout, voters } = this.#modules.document();
    if (voters === undefined || layout.isFullMember(this.#options.id)) return false;
    const confirmed = [...voters.keys()].filter((voter) => this.#confirmed.has(voter));
    return confirmed.length >= majority(voters.size);
  }

  /** Every peer has said what it remembers of this node. */
  get hasHeardAll(): boolean {
    return this.#peers().every((peer) => this.#heard.has(peer));
  }

  /** So many peers have said what they remember of this node that they are a majority together with it. */
  get isVouchedFor(): boolean {
    const peers = this.#peers();
    return peers.filter((peer) => this.#heard.has(peer)).length + 1 >= majority(peers.length + 1);
  }

  /** Every peer was heard, and it is known whether there is anything to copy. */
  get isJudged(): boolean {
    return this.#entry.cause !== "new" && this.hasHeardAll;
  }

  /** Has `onChange` called whenever one of the above may have changed. */
  watch(onChange: () => void): void {
    this.#onChange = onChange;
  }

  /** Buckets may be new, or have other replicas now, so what was copied before may not be enough. */
  onDocument(): void {
    const before = this.#document;
    this.#document = this.#modules.document();
    const outdated = this.#entry.cause === undefined ? [] : this.#outdatedSince(before);
    if (outdated.length > 0) {
      const missing = [...new Set([...this.#entry.missing, ...outdated])].toSorted((a, b) => a - b);
      this.#generation += 1;
      this.#become({ ...this.#entry, missing });
      this.#store();
    }
    this.#judgeFirst();
    this.#onChange();
  }

  #outdatedSince(before: ClusterDocument): readonly number[] {
    const after = this.#document;
    const partitions = everyPartition(after);
    if ([...after.buckets.keys()].some((name) => !before.buckets.has(name))) return partitions;
    const node = this.#options.id;
    return partitions.filter((partition) => !coversCopy({ partition, node }, before, after));
  }

  /** Judges this node by what a peer remembers of it, before the peer is answered anything. */
  onAsked({ from, remembered }: Heartbeat): void {
    const { directory, document } = this.#modules;
    this.#heard.add(from);
    if (remembered !== undefined) {
      const own = { ...directory.state, runs: directory.runs };
      const { directoryId } = remembered;
      // The node left with that directory, and nothing counted on it any more when it came back.
      const isGone = document().gone?.has(directoryId) === true;
      if (!isGone && contradicts(remembered, own, this.#entry.predecessors))
        this.#contradicted(from, remembered);
      else if (isGone || directoryId === directory.state.directoryId) this.#confirmed.add(from);
    }
    this.#judgeFirst();
    if (!this.#isStored) this.#store();
    this.#onChange();
  }

  /** Called when the partition holds what enough others hold, copied since `generation` began. */
  async copied(partition: number, generation: number): Promise<void> {
    if (generation !== this.#generation) return;
    const before = this.#entry;
    try {
      await this.#modules.put(resyncWrite(without(before, partition)));
    } catch (error) {
      this.#notStored(error);
      return;
    }
    // During that write everything may have become missing, or there may be more predecessors.
    if (generation === this.#generation) this.#replaced(before, without(this.#entry, partition));
  }

  /**
   * Takes over an entry that was written. If the entry here changed during that write, the new one is stored again,
   * because neither of the two writes includes the other.
   */
  #replaced(before: ResyncEntry, entry: ResyncEntry): void {
    const isStale = this.#entry !== before;
    this.#become(entry);
    if (isStale) this.#store();
  }

  #contradicted(peer: NodeId, remembered: RememberedDirectory): void {
    const { directory, document, telemetry } = this.#modules;
    const own = directory.state;
    // Its own predecessors count as well: a peer whose disk was rolled back may remember one of them.
    const predecessors = idsOf(remembered).reduce(withId, this.#entry.predecessors);
    if (this.#isRenewed) {
      const cause = this.#entry.cause === "new" ? "lost" : this.#entry.cause;
      if (cause !== this.#entry.cause) telemetry.log.warn({ peer }, LACKING);
      this.#entry = { ...this.#entry, cause, predecessors };
      return this.#store();
    }
    telemetry.log.warn({ peer, remembered, own }, LACKING);
    this.#isRenewed = true;
    this.#generation += 1;
    this.#become({
      cause: "lost",
      missing: everyPartition(document()),
      predecessors: withId(predecessors, own.directoryId),
    });
    // The node goes on under a new actor, because the directory does not know everything that was minted.
    this.#needsNewId = true;
    this.#store();
  }

  /** Takes the directory for whole when every peer knows it and no other: the node never had one that it could lack. */
  #judgeFirst(): void {
    if (this.#entry.cause !== "new" || this.#isBecomingFirst) return;
    if (this.#modules.isBehind() || this.yetToConfirm.length > 0) return;
    this.#isBecomingFirst = true;
    void this.#becomeFirst().finally(() => {
      this.#isBecomingFirst = false;
    });
  }

  async #becomeFirst(): Promise<void> {
    const before = this.#entry;
    const whole = { ...before, cause: undefined, missing: [] };
    try {
      await this.#modules.put(resyncWrite(whole));
    } catch (error) {
      this.#confirmed.clear();
      this.#notStored(error);
      return;
    }
    // Whatever came meanwhile has its own entry on the way to the disk.
    if (this.#entry.cause !== "new") return;
    this.#modules.telemetry.log.info({}, "this is the node's first directory: it is whole");
    this.#replaced(before, { ...this.#entry, cause: undefined, missing: [] });
  }

  /**
   * Stores the entry. If the disk does not take it, the next heartbeat of a peer tries again. That matters because
   * a run that ends before may have committed so much that peers no longer contradict the next one.
   */
  #store(): void {
    const { directory, put } = this.#modules;
    const asNew = this.#needsNewId;
    const isFirstTry = this.#isStored;
    this.#isStored = true;
    this.#needsNewId = false;
    const stored = asNew
      ? // This waits while the directory is being renewed, and stores what is known by then.
        directory.replace([], (writes) => put(...writes, resyncWrite(this.#entry)))
      : put(resyncWrite(this.#entry));
    stored.catch((error: unknown) => {
      this.#isStored = false;
      this.#needsNewId ||= asNew;
      if (isFirstTry) this.#notStored(error);
    });
  }

  #notStored(error: unknown): void {
    this.#modules.telemetry.log.warn({ err: error }, "the progress of the copy was not stored");
  }

  #become(entry: ResyncEntry): void {
    this.#entry = entry;
    this.#missing = new Set(entry.missing);
    this.#show();
    this.#onChange();
  }

  #show(): void {
    this.#modules.telemetry.metrics.resyncPartitions.with().set(this.#missing.size);
  }

  /** Who is taken for dead has nothing to say any more. */
  #peers(): readonly NodeId[] {
    const { layout } = this.#modules.document();
    const others = layout.others(this.#options.id);
    return layout.transfer === undefined ? others : others.filter((peer) => !layout.isDead(peer));
  }
}

/**
 * The entries of a directory that is being made. Unless the node is alone, every partition counts as missing,
 * because nobody knows yet whether this is the node's first directory.
 */
export function firstEntries(document: ClusterDocument): readonly StorageWrite[] {
  if (document.layout.members.length === 1) return [];
  return [resyncWrite({ cause: "new", missing: everyPartition(document), predecessors: [] })];
}

/**
 * All partitions, not only this node's: which are its own is known from the newest document, and a node that lost
 * its disk may not have that.
 */
function everyPartition({ layout }: ClusterDocument): readonly number[] {
  return Array.from({ length: layout.partitionCount }, (_, partition) => partition);
}

function without(entry: ResyncEntry, partition: number): ResyncEntry {
  const missing = entry.missing.filter((other) => other !== partition);
  return { ...entry, cause: missing.length === 0 ? undefined : entry.cause, missing };
}

const LACKING =
  "this node's directory lacks data that the node once had; it is being copied from other replicas";
