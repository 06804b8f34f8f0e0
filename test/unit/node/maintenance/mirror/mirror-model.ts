import type { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";

/** The rules of docs/design/015-mirrors.md for an `lww` bucket. The model can omit any one of them. */
export const RULES = [
  "a mirrored write keeps its timestamp",
  "the write fence does not apply to mirrored writes",
  "the checkpoint advances only after its page is stored",
  "the mirror fence is the peer's GC watermark, not its clock",
  "replicas reject mirrored writes up to the mirror fence",
  "a tombstone above the mirror fence is kept",
  "a mirror fence counts only after a complete pass",
  "a tombstone is kept until the peer has it",
  "a reseed first applies the deletes of the discarded copy",
  "a reseed starts from an empty bucket",
  "a site becomes writable only above its peer's mirror fence",
  "the timestamp floor is separate from the write fence",
  "a page reports the cluster watermark, not the bucket's",
  "a snapshot includes tombstones",
  "a drain reads every replica",
] as const;
export type Rule = (typeof RULES)[number];

interface Version {
  readonly timestamp: number;
  /** Breaks ties, as the actor and the write id do. */
  readonly id: number;
  readonly isTombstone: boolean;
}

/** A response of the peer's change feed, and the replicas that have stored it. */
interface Page {
  readonly version: Version | undefined;
  readonly cursor: number;
  readonly fence: number;
  readonly acks: Set<number>;
}

class Site {
  replicas: (Version | undefined)[] = REPLICAS.map(() => undefined);
  clockOffset = 0;
  /** Both the write fence and the cluster GC watermark, because a pass is one step here. */
  watermark = 0;
  highestClock = 0;
  timestampFloor = 0;
  /** The length of the change log, without the entries of mirrored writes. */
  logged = 0;
  /** The checkpoint in the peer's log. */
  cursor = -1;
  mirrorFence = 0;
  /** The mirror fence at the last pass. */
  settledFence = 0;
  /** Pages are never removed, so each can arrive again at any time, as from a paused worker. */
  pages: Page[] = [];
}

const REPLICAS = [0, 1, 2];
const QUORUM = 2;
const STEPS = 50;

/**
 * One key of a two-way mirror between two sites of three replicas, with wrong clocks, competing workers, and messages
 * that are delayed without limit. It shares no code with the implementation.
 */
export class MirrorModel {
  readonly #rng: SeededRng;
  readonly #omitted: Rule | undefined;
  readonly #sites = [new Site(), new Site()] as const;
  /** Values that a client has deleted at a site where they were visible. */
  readonly #deleted = new Set<number>();
  /** The write that must win in the end. */
  #expected: Version | undefined;
  /** The highest timestamp that may have crossed the link. */
  #exchanged = 0;
  #isDetached = false;
  #now = 100;
  #violation: string | undefined;

  constructor(rng: SeededRng, omitted?: Rule) {
    this.#rng = rng;
    this.#omitted = omitted;
  }

  /** @returns the first violation */
  run(): string | undefined {
    const [a, b] = this.#sites;
    const writesUntil = this.#rng.below(STEPS);
    for (let step = 0; step < STEPS; step++, this.#now++) {
      const [site, peer] = this.#rng.below(2) === 0 ? [a, b] : [b, a];
      if (step <= writesUntil && this.#rng.below(3) === 0) this.#write(site);
      else this.#background(site, peer);
    }
    if (this.#isDetached) this.#reseed(a, b);
    for (const [site, peer] of [
      [a, b],
      [b, a],
      [a, b],
    ] as const) {
      this.#pass(peer);
      this.#pull(site, peer, REPLICAS);
    }
    const found = this.#sites.map((site) => liveId(site.replicas.reduce(newer)));
    if (found.some((id) => id !== liveId(this.#expected))) {
      this.#violation ??= `the sites have [${found.join()}] instead of ${liveId(this.#expected)}`;
    }
    this.#checkCollection(a, b);
    this.#checkDrain(a, b);
    return this.#violation;
  }

  /** Once the link is up and all clocks have passed the last write, nothing may hold its collection back. */
  #checkCollection(a: Site, b: Site): void {
    this.#now += 1_000;
    for (const site of this.#sites) this.#pass(site);
    this.#pull(a, b, REPLICAS);
    this.#pull(b, a, REPLICAS);
    if (Math.min(a.mirrorFence, b.mirrorFence) < (this.#expected?.timestamp ?? 0)) {
      this.#violation ??= "the mirror fences do not advance";
    }
  }

  /** A planned promotion ends the stream after a failed write has reached one replica. */
  #checkDrain(source: Site, target: Site): void {
    const unacknowledged = { timestamp: source.watermark + 1, id: ++this.#now, isTombstone: false };
    this.#store(source, this.#rng.below(REPLICAS.length), unacknowledged);
    const drained = this.#follows("a drain reads every replica") ? REPLICAS : this.#quorum();
    this.#pull(target, source, REPLICAS, drained);
    this.#pass(source);
    if (liveId(this.#read(source)) !== liveId(this.#read(target))) {
      this.#violation ??= "a write appears at the old source after the drain";
    }
  }

  #follows(rule: Rule): boolean {
    return rule !== this.#omitted;
  }

  #background(site: Site, peer: Site): void {
    const choice = this.#rng.below(40);
    if (choice < 2) site.clockOffset = this.#rng.below(60) - 30;
    else if (choice < 10) this.#pass(site);
    else if (choice < 20) this.#collect(site, peer);
    else if (this.#isDetached) {
      if (choice < 25) this.#reseed(site, peer);
    } else if (choice < 30) this.#pull(site, peer, this.#quorum());
    else if (choice < 33) this.#pull(site, peer, []);
    else if (choice < 39) {
      const page = site.pages[this.#rng.below(site.pages.length + 1)];
      if (page !== undefined) this.#deliver(site, page, this.#rng.below(REPLICAS.length));
    } else this.#isDetached = true;
  }

  #quorum(): readonly number[] {
    const missing = this.#rng.below(REPLICAS.length);
    return REPLICAS.filter((replica) => replica !== missing);
  }

  #store(site: Site, replica: number, version: Version | undefined): void {
    const merged = newer(site.replicas[replica], version);
    if (merged !== site.replicas[replica]) site.logged++;
    site.replicas[replica] = merged;
  }

  /** A quorum read with read repair. */
  #read(site: Site, replicas: readonly number[] = this.#quorum()): Version | undefined {
    const version = replicas.map((replica) => site.replicas[replica]).reduce(newer);
    const isCollectable = version?.isTombstone === true && version.timestamp <= site.settledFence;
    for (const replica of replicas) {
      if (site.replicas[replica] !== undefined || !isCollectable)
        this.#store(site, replica, version);
    }
    return version;
  }

  #write(site: Site, isTombstone: boolean = this.#rng.below(2) === 0): void {
    const seen = this.#read(site);
    const above = Math.max(site.watermark, site.timestampFloor, seen?.timestamp ?? 0) + 1;
    const timestamp = Math.max(this.#now + site.clockOffset, above);
    const version = { timestamp, id: ++this.#now, isTombstone };
    for (const replica of this.#quorum()) this.#store(site, replica, version);
    if (isTombstone && seen !== undefined) this.#deleted.add(seen.id);
    this.#expected = newer(this.#expected, version);
  }

  /** The scrub that raises the cluster GC watermark. */
  #pass(site: Site): void {
    this.#read(site, REPLICAS);
    site.watermark = Math.max(site.watermark, this.#now + site.clockOffset - 1);
    site.highestClock = Math.max(site.highestClock, this.#now + site.clockOffset);
    if (site.watermark > site.highestClock) {
      this.#violation ??= "the watermark is ahead of the clock, so unexpired values are collected";
    }
    // A detached site accepts no mirrored writes, so nothing holds its collection back.
    if (this.#isDetached) site.mirrorFence = Math.max(site.mirrorFence, site.watermark);
    site.settledFence = site.mirrorFence;
  }

  #collect(site: Site, peer: Site): void {
    const limits = [site.watermark];
    if (this.#follows("a tombstone above the mirror fence is kept")) {
      const isSettled = this.#follows("a mirror fence counts only after a complete pass");
      limits.push(isSettled ? site.settledFence : site.mirrorFence);
    }
    if (this.#follows("a tombstone is kept until the peer has it") && !this.#isDetached) {
      limits.push(peer.mirrorFence);
    }
    for (const replica of this.#quorum()) {
      const version = site.replicas[replica];
      if (version?.isTombstone === true && version.timestamp <= Math.min(...limits)) {
        site.replicas[replica] = undefined;
      }
    }
  }

  /** A worker fetches a page, and reaches these replicas before it stalls. */
  #pull(site: Site, peer: Site, replicas: readonly number[], sources?: readonly number[]): void {
    const cursor = peer.logged;
    let version = cursor > site.cursor ? this.#read(peer, sources) : undefined;
    const omitsTombstones = site.cursor < 0 && !this.#follows("a snapshot includes tombstones");
    if (omitsTombstones && version?.isTombstone === true) version = undefined;
    this.#exchanged = Math.max(this.#exchanged, version?.timestamp ?? 0);
    if (version !== undefined && !this.#follows("a mirrored write keeps its timestamp")) {
      version = { ...version, timestamp: this.#now + site.clockOffset };
    }
    const isSafe = this.#follows("the mirror fence is the peer's GC watermark, not its clock");
    const watermark = this.#follows("a page reports the cluster watermark, not the bucket's")
      ? peer.watermark
      : Math.min(peer.watermark, peer.settledFence);
    const fence = isSafe ? watermark : this.#now + peer.clockOffset - 1;
    const page = { version, cursor, fence, acks: new Set<number>() };
    site.pages.push(page);
    if (!this.#follows("the checkpoint advances only after its page is stored"))
      site.cursor = cursor;
    for (const replica of replicas) this.#deliver(site, page, replica);
  }

  #deliver(site: Site, { version, cursor, fence, acks }: Page, replica: number): void {
    const rejectedUpTo = Math.max(
      this.#follows("replicas reject mirrored writes up to the mirror fence")
        ? site.mirrorFence
        : 0,
      this.#follows("the write fence does not apply to mirrored writes") ? 0 : site.watermark,
    );
    if (version !== undefined && version.timestamp > rejectedUpTo)
      site.replicas[replica] = newer(site.replicas[replica], version);
    if (acks.add(replica).size < QUORUM) return;
    site.cursor = cursor;
    site.mirrorFence = Math.max(site.mirrorFence, fence);
  }

  /** Ends a detachment: `discarded` saves what differs to a file, and copies the bucket from `kept`. */
  #reseed(kept: Site, discarded: Site): void {
    const [ours, theirs] = [this.#read(kept, REPLICAS), this.#read(discarded, REPLICAS)];
    const isSuperseded =
      theirs === undefined
        ? (ours?.timestamp ?? Infinity) <= this.#exchanged
        : newer(ours, theirs) !== ours;
    this.#expected = ours;
    if (isSuperseded && this.#follows("a reseed first applies the deletes of the discarded copy")) {
      this.#write(kept, theirs?.isTombstone ?? true);
    }
    const result = liveId(this.#read(kept));
    if (result !== undefined && this.#deleted.has(result)) {
      this.#violation ??= `the reseed brings back ${result}`;
    }
    if (this.#follows("a reseed starts from an empty bucket")) discarded.replicas.fill(undefined);
    if (this.#follows("a site becomes writable only above its peer's mirror fence")) {
      discarded.timestampFloor = kept.mirrorFence;
    }
    if (!this.#follows("the timestamp floor is separate from the write fence")) {
      discarded.watermark = Math.max(discarded.watermark, discarded.timestampFloor);
    }
    discarded.mirrorFence = discarded.settledFence = 0;
    // Pages name the mirror's epoch, so those from before are rejected.
    for (const site of this.#sites) [site.pages, site.cursor] = [[], -1];
    this.#isDetached = false;
    this.#pull(discarded, kept, this.#quorum());
  }
}

function newer(a: Version | undefined, b: Version | undefined): Version | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return (b.timestamp - a.timestamp || b.id - a.id) > 0 ? b : a;
}

function liveId(version: Version | undefined): number | undefined {
  return version?.isTombstone === false ? version.id : undefined;
}
