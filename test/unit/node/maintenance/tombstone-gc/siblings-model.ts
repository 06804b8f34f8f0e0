import { NOTHING_SEEN, type CausalContext } from "../../../../../src/core/causal/vector-clock.ts";
import { EMPTY_BYTES } from "../../../../../src/core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../../../../src/core/hlc.ts";
import { parseActorId, type ActorId, type WriteId } from "../../../../../src/core/ids.ts";
import { filterInbound } from "../../../../../src/core/mirror/inbound-record.ts";
import { hasNoValue, isCollectable } from "../../../../../src/core/version/gc-eligibility.ts";
import { recentOf } from "../../../../../src/core/version/recent-writes.ts";
import { clientContext } from "../../../../../src/core/version/siblings/client-context.ts";
import type { SiblingsRecord } from "../../../../../src/core/version/siblings/siblings-record.ts";
import {
  withChanges,
  mergeSiblings,
  supersede,
} from "../../../../../src/core/version/siblings/siblings.ts";
import {
  corrected,
  correctedBy,
  correctionOf,
  staleSiblings,
  withOmitted,
} from "../../../../../src/core/version/stale-siblings.ts";
import { contextAfterWrite } from "../../../../../src/core/version/siblings/successor.ts";
import { writeIdentity } from "../../../../../src/core/version/write-identity.ts";
import type { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";

/** The rules of docs/design/005-tombstone-gc.md for `siblings` keys. The model can omit any one of them. */
export const RULES = [
  "entries are pruned only up to the watermark",
  "an entry's age counts from when it was superseded",
  "a record is collected only if no write is above the watermark",
  "a replica rejects a write up to its fence",
  "the watermark waits for the members' copies in flight",
  "a replica rejects another copy that adds an old value",
  "a resync removes the old values that its sources lack",
  "a resync does so even if the sources have the key",
  "a resync restores what those values superseded",
  "a write during a resync corrects the record before it is merged",
  "a site ignores the values up to its inbound fence",
  "a site does so even in a record with a newer write",
  "a site stores such a value if the peer sends it again",
  "a bucket's watermark waits for the settled inbound fence",
  "a site keeps its entries until the peer has them",
  "a record's watermark stays at its site",
] as const;
export type Rule = (typeof RULES)[number];

type Stored = SiblingsRecord | undefined;

interface Replica {
  record: Stored;
  backup: Stored;
  /** Acknowledges the last write in `backup`, which no other disk has. */
  unacknowledged?: (() => void) | undefined;
  isResyncing?: boolean;
  actor: ActorId;
}

type Order = readonly [Replica, Replica, Replica];

interface Message {
  readonly to: Replica;
  readonly record: SiblingsRecord;
  readonly from: "client" | "member" | "coordinator-only node";
}

/** A causal context, and the values that its client has seen. */
interface Held {
  readonly context: CausalContext;
  readonly seen: readonly string[];
}

class Site {
  readonly replicas: readonly Replica[];
  messages: Message[] = [];
  /** Pages of the peer's feed, each with the peer's watermark. */
  readonly pages: { readonly record: Stored; readonly watermark: number }[] = [];
  readonly contexts: Held[] = [{ context: NOTHING_SEEN, seen: [] }];
  /** Values that this site's clients have written, and values that its reads may no longer return. */
  readonly written = new Set<string>();
  readonly gone = new Set<string>();
  /** A pass is one step, so the write fence equals the watermark. */
  watermark = 0;
  checkpoint = 0;
  inboundFence = 0;
  settled = 0;

  constructor(newActor: () => ActorId) {
    this.replicas = [0, 1, 2].map(() => ({
      record: undefined,
      backup: undefined,
      actor: newActor(),
    }));
  }
}

const KEY = storageKeyOf("k");
const STEPS = 70;

/**
 * One `siblings` key at one site, or at the two sites of a two-way mirror, with N = 3 and R = W = 2. Nodes crash, disks
 * are rolled back or return with an unacknowledged write, clients write during resyncs, messages and pages are delayed
 * without limit, and clients keep their contexts for the whole run. The records and their merge are the real ones. The
 * checker knows only which values each client had seen.
 */
export class SiblingsModel {
  readonly #rng: SeededRng;
  readonly #omitted: Rule | undefined;
  readonly #sites: readonly Site[];
  readonly #superseded = new Set<string>();
  /** Values that an unacknowledged delete has seen. */
  readonly #mayBeDeleted = new Set<string>();
  #now = 0;
  #violation: string | undefined;

  constructor(rng: SeededRng, omitted?: Rule) {
    this.#rng = rng;
    this.#omitted = omitted;
    this.#sites = Array.from({ length: 1 + rng.below(2) }, () => new Site(() => this.#newActor()));
  }

  /** @returns the first violation */
  run(): string | undefined {
    const steps: ((site: Site) => void)[] = [
      (site) => this.#write(site, this.#pick(site.contexts)),
      (site) => this.#write(site, this.#read(site)),
      (site) => this.#write(site, this.#read(site)),
      (site) => this.#read(site),
      (site) => this.#deleteEach(site),
      (site) => this.#deliver(site),
      (site) => this.#pass(site),
      (site) => this.#pass(site),
      (site) => this.#sweep(site),
      (site) => this.#fault(site),
    ];
    steps.push((site) => this.#writeUnacknowledged(site));
    if (this.#sites.length > 1)
      steps.push(
        (site) => this.#pull(site),
        (site) => this.#pull(site),
        (site) => this.#apply(site),
      );
    for (let left = STEPS * this.#sites.length; left > 0 && this.#violation === undefined; left--)
      this.#pick(steps)(this.#pick(this.#sites));
    this.#checkEnd();
    return this.#violation;
  }

  #write(
    site: Site,
    held: Held,
    isDelete = this.#rng.below(3) === 0,
    [own, second, third]: Order = this.#shuffled(site),
  ): void {
    const { record, acknowledge } = this.#sequence(site, own, held, isDelete);
    own.record = record;
    const corrects =
      second.isResyncing === true &&
      this.#has("a write during a resync corrects the record before it is merged");
    if (corrects) second.record &&= correctedBy(KEY, second.record, record, this.#watermark(site));
    second.record = merged(second.record, record);
    site.messages.push({ to: third, record, from: "client" });
    acknowledge();
  }

  /** The write reaches only a disk that is then taken out. Its node continues on another one. */
  #writeUnacknowledged(site: Site): void {
    const [own] = this.#shuffled(site);
    const held = this.#read(site);
    const isDelete = this.#rng.below(3) === 0;
    const { record, acknowledge } = this.#sequence(site, own, held, isDelete);
    if (isDelete) for (const id of held.seen) this.#mayBeDeleted.add(id);
    own.backup = record;
    own.unacknowledged = acknowledge;
    own.actor = this.#newActor();
  }

  #sequence(
    site: Site,
    own: Replica,
    { context, seen }: Held,
    isDelete: boolean,
  ): { readonly record: SiblingsRecord; readonly acknowledge: () => void } {
    const timestamp = ++this.#now as HlcTimestamp;
    const writeId = `w${timestamp}` as WriteId;
    const value = { value: EMPTY_BYTES, contentType: undefined, contentEncoding: undefined };
    const content = isDelete ? undefined : value;
    const version = { timestamp, actor: own.actor, writeId, content, expiresAt: undefined };
    const recent = recentOf(timestamp, writeIdentity({ writeId, content, ttlSeconds: undefined }));
    const pruneUpTo = this.#has("entries are pruned only up to the watermark")
      ? this.#prunable(site)
      : ((timestamp - 1) as HlcTimestamp);
    const before = own.record;
    let record = supersede(KEY, before, {
      version,
      context,
      recent,
      clock: NO_TIMESTAMP,
      pruneUpTo,
    });
    if (!this.#has("an entry's age counts from when it was superseded")) {
      const entries = record.entries.map((entry) => ({ ...entry, supersededAt: entry.discarded }));
      record = withChanges(KEY, record, { entries });
    }
    const next = contextAfterWrite(version, {
      context,
      before,
      record,
      watermark: this.#watermark(site),
    });
    const acknowledge = (): void => {
      if (content !== undefined) site.written.add(writeId);
      for (const id of seen) for (const set of [this.#superseded, site.gone]) set.add(id);
      site.contexts.push({
        context: next,
        seen: next.get(version.actor) === timestamp ? [writeId] : [],
      });
    };
    return { record, acknowledge };
  }

  /** The writers of concurrent values each delete their own, which adds no version. */
  #deleteEach(site: Site): void {
    const { seen: values } = this.#read(site);
    for (const id of values.length > 1 ? values : []) {
      const held = site.contexts.find(({ seen }) => seen.length === 1 && seen[0] === id);
      if (held !== undefined) this.#write(site, held, true);
    }
  }

  /** A quorum read with blocking repair. The repair of the third replica is delayed. */
  #readRecord(site: Site): Stored {
    const [first, second, third] = this.#shuffled(site);
    const record = merged(first.record, second.record);
    if (record === undefined || this.#areGone(site, [first, second])) return record;
    first.record = second.record = record;
    site.messages.push({
      to: third,
      record,
      from: this.#pick(["member", "coordinator-only node"]),
    });
    return record;
  }

  #read(site: Site): Held {
    const record = this.#readRecord(site);
    const held = { context: clientContext(record), seen: valuesOf(record) };
    this.#check(held.seen, site.written, site.gone);
    for (const id of site.written) if (!held.seen.includes(id)) site.gone.add(id);
    site.contexts.push(held);
    return held;
  }

  #deliver(site: Site): void {
    const [message] = site.messages.splice(this.#rng.below(site.messages.length || 1), 1);
    if (message === undefined) return;
    const { to, record, from } = message;
    const next = merged(to.record, record) ?? record;
    const isLate =
      from === "client"
        ? this.#has("a replica rejects a write up to its fence") &&
          record.lastWriteAt <= site.watermark
        : from !== "member" &&
          this.#has("a replica rejects another copy that adds an old value") &&
          staleSiblings(next, to.record, this.#watermark(site)).length > 0;
    if (!isLate) to.record = next;
  }

  #pass(site: Site): void {
    const record = site.replicas.map((each) => each.record).reduce(merged);
    if (!this.#areGone(site, site.replicas))
      for (const replica of site.replicas) replica.record = record;
    site.watermark = Math.max(site.watermark, this.#now - this.#rng.below(3));
    if (this.#has("the watermark waits for the members' copies in flight")) {
      site.messages = site.messages.filter(({ from, record: sent }) =>
        from === "client" ? sent.lastWriteAt <= site.watermark : from !== "member",
      );
    }
    site.settled = site.inboundFence;
    site.inboundFence = site.checkpoint;
  }

  #sweep(site: Site): void {
    const watermark = this.#prunable(site);
    for (const replica of this.#shuffled(site).slice(this.#rng.below(3))) {
      const { record } = replica;
      if (record === undefined) continue;
      const isDue = this.#has("a record is collected only if no write is above the watermark")
        ? isCollectable(record, watermark)
        : record.timestamp <= watermark && hasNoValue(record, watermark);
      if (isDue) replica.record = undefined;
    }
  }

  /** A crash. The disk is then either copied, or replaced by its copy and resynced. */
  #fault(site: Site): void {
    const [own, first, second] = this.#shuffled(site);
    own.actor = this.#newActor();
    if (this.#rng.below(2) === 0) own.backup = own.record;
    else this.#resync(site, [own, first, second]);
    own.unacknowledged = undefined;
  }

  /** A client may write before the sources are read, before their record arrives, and before the correction. */
  #resync(site: Site, [own, first, second]: Order): void {
    const watermark = this.#watermark(site);
    const mayWrite = (): void => {
      if (this.#sites.length > 1 || this.#rng.below(3) > 0) return;
      const record = merged(first.record, second.record);
      const read = { context: clientContext(record), seen: valuesOf(record) };
      this.#write(
        site,
        this.#pick([read, this.#pick(site.contexts)]),
        undefined,
        this.#pick([
          [first, own, second],
          [second, own, first],
        ]),
      );
    };
    own.record = own.backup;
    own.isResyncing = true;
    // Above the watermark, the unacknowledged write takes effect late.
    const late = (own.backup?.lastWriteAt ?? 0) > watermark ? own.unacknowledged : undefined;
    mayWrite();
    const copied = merged(first.record, second.record);
    mayWrite();
    own.record = merged(own.record, copied);
    let correction = own.record && correctionOf(own.record, copied, watermark);
    mayWrite();
    own.isResyncing = false;
    if (!this.#has("a resync removes the old values that its sources lack")) correction = undefined;
    if (copied !== undefined && !this.#has("a resync does so even if the sources have the key"))
      correction = undefined;
    if (!this.#has("a resync restores what those values superseded"))
      correction &&= { ...correction, entries: [] };
    if (correction !== undefined) own.record &&= corrected(KEY, own.record, correction, watermark);
    if (late === undefined) return;
    first.record = merged(first.record, own.record);
    late();
  }

  /** Usually applies the page at once. */
  #pull(site: Site, isDelayed = this.#rng.below(3) === 0, isRepeated = false): void {
    const peer = this.#peerOf(site);
    if (peer === undefined) return;
    let record = this.#readRecord(peer);
    if (record?.prunedUpTo !== undefined && this.#has("a record's watermark stays at its site"))
      record = withChanges(KEY, record, { prunedUpTo: NO_TIMESTAMP });
    site.pages.push({ record, watermark: peer.watermark });
    if (!isDelayed) this.#apply(site, site.pages.length - 1, isRepeated);
  }

  #apply(site: Site, at = this.#rng.below(site.pages.length || 1), isRepeated = false): void {
    const [page] = site.pages.splice(at, 1);
    if (page === undefined) return;
    const { record } = page;
    const isFenced =
      this.#has("a site ignores the values up to its inbound fence") &&
      (this.#has("a site does so even in a record with a newer write") ||
        (record?.lastWriteAt ?? 0) <= site.inboundFence);
    const inbound = {
      fence: (isFenced ? site.inboundFence : 0) as HlcTimestamp,
      start: NO_TIMESTAMP,
      pruneUpTo: Math.max(this.#prunable(site), record?.prunedUpTo ?? 0) as HlcTimestamp,
    };
    const local = this.#readRecord(site);
    const { record: left, unknown = [] } = record ? filterInbound(KEY, record, local, inbound) : {};
    let stored = left?.mode === "siblings" ? left : undefined;
    if (!this.#has("a site stores such a value if the peer sends it again"))
      stored &&= withOmitted(KEY, stored, unknown);
    else if (unknown.length > 0 && !isRepeated) return this.#pull(site, false, true);
    for (const replica of this.#shuffled(site).slice(1))
      replica.record = merged(replica.record, stored);
    site.checkpoint = Math.max(site.checkpoint, page.watermark);
  }

  /** All replicas must converge on the right values. Further writes must then leave only the last two actors. */
  #checkEnd(): void {
    const settle = (): void => {
      for (let round = 0; round < 5; round++) {
        this.#now += 3;
        for (const site of this.#sites) this.#pull(site, false);
        for (const site of this.#sites) this.#pass(site);
      }
    };
    settle();
    const written = new Set(this.#sites.flatMap((site) => [...site.written]));
    const replicas = this.#sites.flatMap((site) => site.replicas);
    for (const { record } of replicas) this.#check(valuesOf(record), written, this.#superseded);
    if (this.#violation !== undefined) return;
    const site = this.#pick(this.#sites);
    for (let left = 2; left > 0; left--) {
      this.#write(site, this.#read(site));
      settle();
    }
    this.#write(site, this.#read(site));
    const actors = this.#readRecord(site)?.entries.length ?? 0;
    if (actors > 2) this.#violation ??= `${actors} actors remain`;
  }

  #check(values: readonly string[], written: ReadonlySet<string>, gone: ReadonlySet<string>): void {
    const revived = values.find((id) => gone.has(id));
    const lost = [...written].find(
      (id) => !values.includes(id) && !this.#superseded.has(id) && !this.#mayBeDeleted.has(id),
    );
    if (revived !== undefined) this.#violation ??= `${revived} is back after it was superseded`;
    if (lost !== undefined) this.#violation ??= `${lost} is lost`;
  }

  /** Replicas that have collected a record, or are about to, need no repair. */
  #areGone(site: Site, replicas: readonly Replica[]): boolean {
    const watermark = this.#watermark(site);
    return replicas.every(({ record }) => record === undefined || isCollectable(record, watermark));
  }

  #watermark(site: Site): HlcTimestamp {
    const isCapped =
      this.#sites.length > 1 &&
      this.#has("a bucket's watermark waits for the settled inbound fence");
    return Math.min(site.watermark, isCapped ? site.settled : Infinity) as HlcTimestamp;
  }

  #prunable(site: Site): HlcTimestamp {
    const peer = this.#has("a site keeps its entries until the peer has them")
      ? this.#peerOf(site)
      : undefined;
    return Math.min(this.#watermark(site), peer?.checkpoint ?? Infinity) as HlcTimestamp;
  }

  #peerOf(site: Site): Site | undefined {
    return this.#sites.find((other) => other !== site);
  }

  #has(rule: Rule): boolean {
    return rule !== this.#omitted;
  }

  #newActor(): ActorId {
    return parseActorId((++this.#now).toString(16).padStart(24, "0"));
  }

  #shuffled({ replicas }: Site): Order {
    const first = this.#pick(replicas);
    const second = this.#pick(replicas.filter((each) => each !== first));
    return [
      first,
      second,
      this.#pick(replicas.filter((each) => each !== first && each !== second)),
    ];
  }

  #pick<const T>(choices: readonly T[]): T {
    return choices[this.#rng.below(choices.length)] as T;
  }
}

function merged(a: Stored, b: Stored): Stored {
  return a === undefined || b === undefined ? (a ?? b) : mergeSiblings(KEY, a, b);
}

function valuesOf(record: Stored): readonly string[] {
  return (record?.versions ?? []).flatMap(({ content, writeId }) => (content ? [writeId] : []));
}
