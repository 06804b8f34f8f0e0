import type { History, Operation, SeenSibling } from "../history.ts";
import { finalAcknowledgement, queriesFrom } from "./version-history.ts";

/**
 * Siblings that were observed together: those that one get returned, or those that all replicas
 * together store at the end.
 */
export interface Sighting {
  /** undefined if these are the siblings on the replicas. */
  readonly operation: Operation | undefined;
  readonly siblings: readonly SeenSibling[];
}

/** What a client regards as one write, under the identity that its attempts share. */
export class SiblingWrite {
  readonly id: string;
  /** The attempts that may have taken effect. */
  readonly attempts: Operation[] = [];
  readonly acknowledgements: Operation[] = [];
  /** Gets that showed it. */
  readonly gets: Operation[] = [];
  /** Earliest call of any attempt. */
  call = Infinity;
  /** No attempt used `async` durability. */
  sync = true;
  /** All attempts were blind writes, in a bucket where blind writes overwrite existing siblings. */
  overwrites = true;
  /** Earliest call of any attempt, if the write is a delete. */
  deletesFrom = Infinity;
  /** When its first version expires, at the earliest. From then on it counts as absent, and replicas may drop it. */
  expiresAt = Infinity;
  /** From then on, none of its attempts may take effect. */
  closedAt = Infinity;
  /** For each dot, the end of the first get that showed it. */
  readonly #shown = new Map<string, number>();

  constructor(id: string) {
    this.id = id;
  }

  attempt(operation: Operation): void {
    this.attempts.push(operation);
    if (operation.outcome === "ok") this.acknowledgements.push(operation);
    this.closedAt = finalAcknowledgement(this.attempts)?.end ?? Infinity;
    this.call = Math.min(this.call, operation.call);
    if (operation.durability === "async") this.sync = false;
    if (!overwrites(operation)) this.overwrites = false;
    const { kind, call, expires } = operation;
    // The expiry time was never reported, so assume the earliest possible.
    const { expiresAt = expires === true ? call : Infinity } = operation;
    if (kind === "delete") this.deletesFrom = Math.min(this.deletesFrom, call);
    this.expiresAt = Math.min(this.expiresAt, expiresAt);
  }

  shownBy(get: Operation, { dot, expiresAt = Infinity }: SeenSibling): void {
    this.gets.push(get);
    this.expiresAt = Math.min(this.expiresAt, expiresAt);
    this.#shown.set(dot, Math.min(get.end ?? Infinity, this.#shown.get(dot) ?? Infinity));
  }

  /** When all its versions that any get showed had taken effect for certain; -Infinity if no get showed any. */
  get shownAt(): number {
    return Math.max(...this.#shown.values());
  }

  /** The context that all attempts sent; undefined if they sent different ones, or none. */
  get sent(): string | undefined {
    const [first, ...others] = this.attempts.map(({ causality }) => causality?.sent);
    return others.every((sent) => sent === first) ? first : undefined;
  }
}

export function overwrites({ causality }: Operation): boolean {
  return causality?.blindWrites === "overwrite" && causality.sent === undefined;
}

/** What is known from the responses that carried one causal context. */
interface Context {
  readonly shown: Map<string, SeenSibling>;
  readonly writtenBy: Set<SiblingWrite>;
  /**
   * The writes that the context covers. Computed on demand, and invalidated when another response adds information.
   */
  covered: readonly SiblingWrite[] | undefined;
}

/**
 * A write that may have superseded others. `by` is the time by which it had taken effect, for an attempt whose
 * response does not give that time.
 */
interface Covering {
  readonly write: SiblingWrite;
  readonly by: number;
}

export class SiblingHistory {
  readonly key: string;
  readonly writes = new Map<string, SiblingWrite>();
  readonly gets: Sighting[] = [];
  /** What each replica holds in the end. */
  readonly records: (readonly SeenSibling[])[] = [];
  readonly #contexts = new Map<string, Context>();
  #byCall: readonly SiblingWrite[] | undefined;
  /** The deletes, with the dots of what each had seen. */
  #deletes:
    | readonly { readonly write: SiblingWrite; readonly seen: ReadonlySet<string> }[]
    | undefined;

  constructor(key: string) {
    this.key = key;
  }

  add(operation: Operation): void {
    const { kind, outcome, version, causality } = operation;
    if (kind === "get") {
      if (outcome === "ok" && causality !== undefined) this.#see(operation, causality.siblings);
      return;
    }
    if (outcome === "not-applied" || version === undefined) return;
    const write = this.#write(version);
    write.attempt(operation);
    if (causality?.context !== undefined) this.#context(causality.context).writtenBy.add(write);
  }

  hold(siblings: readonly SeenSibling[]): void {
    this.records.push(siblings);
  }

  /** What all replicas together hold in the end. */
  get final(): Sighting {
    const siblings = new Map(this.records.flat().map((sibling) => [sibling.dot, sibling]));
    return { operation: undefined, siblings: [...siblings.values()] };
  }

  /**
   * The writes that may legitimately be missing from a sighting, because a write that had seen them superseded them:
   *
   * - a write with a context supersedes the writes that the context covers, and all that those had superseded;
   * - a blind write that overwrites supersedes whatever was called before it ended, or before another attempt of it
   *   was acknowledged;
   * - deletes and writes that have expired are not shown, and replicas may have dropped them, and with them the proof
   *   of what they superseded.
   *
   * Nothing else can be superseded. A blind write without a response counts as ended when a get had returned its
   * versions, or when another write had seen it. If neither is known, it supersedes
   * nothing more than the write that superseded it.
   *
   * @param clockAhead the most that any node's clock was ahead of the history's
   */
  maySupersede({ operation, siblings }: Sighting, clockAhead: number): ReadonlySet<SiblingWrite> {
    const covered = new Set<SiblingWrite>();
    const byCall = (this.#byCall ??= [...this.writes.values()].toSorted((a, b) => a.call - b.call));
    // A replica may store a version that no get ever returned, and that may have taken effect at any time.
    const heldUntil = operation === undefined ? Infinity : -Infinity;
    const open = siblings.flatMap(({ version }): Covering[] => {
      const write = this.writes.get(version);
      return write === undefined ? [] : [{ write, by: heldUntil }];
    });
    const expanded = new Map<SiblingWrite, number>();
    let next = 0;
    const cover = (write: SiblingWrite, by = -Infinity): void => {
      covered.add(write);
      open.push({ write, by });
    };
    const { end = Infinity } = operation ?? {};
    for (const write of this.writes.values()) {
      const deadFrom = Math.min(write.deletesFrom, write.expiresAt - clockAhead);
      if (deadFrom < Infinity && deadFrom <= end) cover(write, end);
    }
    for (let at = open.pop(); at !== undefined; at = open.pop()) {
      const { write, by } = at;
      const before = expanded.get(write);
      // Written so that the loop also ends if the history makes no sense and a time is NaN.
      if (before !== undefined && !(by > before)) continue;
      expanded.set(write, by);
      for (const attempt of write.attempts) {
        // The writer had seen these when the attempt was called.
        for (const other of this.#observed(attempt.causality?.sent)) cover(other, attempt.call);
        if (!overwrites(attempt)) continue;
        const end = Math.min(write.closedAt, attempt.end ?? Math.max(by, write.shownAt));
        for (let it = byCall[next]; it !== undefined && it.call < end; it = byCall[++next]) {
          cover(it);
        }
      }
    }
    return covered;
  }

  /** Which of `others` have certainly been superseded wherever `sibling` is held. */
  *superseded(sibling: SeenSibling, others: readonly SeenSibling[]): Generator<SeenSibling> {
    const oldest = Math.min(...others.map(({ timestamp }) => timestamp));
    const found = new Set<string>();
    const done = new Set<string>();
    const open = [sibling];
    for (let at = open.pop(); at !== undefined; at = open.pop()) {
      if (done.has(at.dot)) continue;
      done.add(at.dot);
      const write = this.writes.get(at.version);
      if (write === undefined) continue;
      for (const other of others) {
        if (found.has(other.dot) || other.version === at.version) continue;
        if (!this.#overwrote(write, other)) continue;
        found.add(other.dot);
        yield other;
      }
      for (const seen of this.#shownTo(write)) {
        const other = others.find(({ dot }) => dot === seen.dot);
        if (other !== undefined && !found.has(other.dot)) {
          found.add(other.dot);
          yield other;
        }
        // What it superseded is older still, so only a newer one can lead to any of `others`.
        if (seen.timestamp > oldest) open.push(seen);
      }
    }
  }

  /**
   * The siblings that an acknowledged delete had certainly removed earlier. Gets never return a tombstone, so this is
   * the only way to check a delete's effect.
   */
  *deleted({ operation, siblings }: Sighting): Generator<{
    readonly sibling: SeenSibling;
    readonly by: Operation;
  }> {
    if (siblings.length === 0) return;
    this.#deletes ??= [...this.writes.values()]
      .filter(({ deletesFrom, sync }) => deletesFrom < Infinity && sync)
      .map((write) => ({ write, seen: new Set([...this.#shownTo(write)].map(({ dot }) => dot)) }));
    for (const { write, seen } of this.#deletes) {
      const by = write.acknowledgements.find(
        ({ end = Infinity, w }) =>
          operation === undefined || (end < operation.call && w + operation.r > operation.n),
      );
      if (by === undefined) continue;
      for (const sibling of siblings) {
        if (seen.has(sibling.dot) || this.#overwrote(write, sibling)) yield { sibling, by };
      }
    }
  }

  /**
   * Whether the write was blind and its timestamp query phase had to find this version, because an earlier get had
   * returned it from enough replicas, or enough had acknowledged its only attempt. A retried write may be several versions,
   * and `no-late-effect` checks those.
   */
  #overwrote(write: SiblingWrite, { version, dot }: SeenSibling): boolean {
    const other = this.writes.get(version);
    if (other === undefined || !write.overwrites || !other.sync) return false;
    const needed = Math.max(...write.attempts.map(queriesFrom));
    const isFound = ({ end = Infinity, w }: Operation): boolean => end < write.call && w >= needed;
    if (other.attempts.length === 1 && other.acknowledgements.some(isFound)) return true;
    return other.gets.some(
      ({ end = Infinity, r, causality }) =>
        end < write.call &&
        r >= needed &&
        (causality?.siblings.some((shown) => shown.dot === dot) ?? false),
    );
  }

  /**
   * What the writer had certainly seen when it sent its context. A write's response omits the actors that were pruned,
   * so it can equal a much older context. It therefore counts only for writes that were called after it.
   */
  *#shownTo(write: SiblingWrite): Generator<SeenSibling> {
    const latestCalls = new Map<string, number>();
    const open = [write];
    for (let at = open.pop(); at !== undefined; at = open.pop()) {
      const { call, sent } = at;
      if (sent === undefined || !(call > (latestCalls.get(sent) ?? -Infinity))) continue;
      latestCalls.set(sent, call);
      const context = this.#contexts.get(sent);
      if (context === undefined) continue;
      yield* context.shown.values();
      const isSource = ({ causality, end = Infinity }: Operation): boolean =>
        causality?.context === sent && end <= call;
      for (const earlier of context.writtenBy)
        if (earlier.attempts.some(isSource)) open.push(earlier);
    }
  }

  /** The writes in the responses that carried this context. If gets returned values, these are all the live ones. */
  #observed(sent: string | undefined): readonly SiblingWrite[] {
    const context = sent === undefined ? undefined : this.#contexts.get(sent);
    if (context === undefined) return [];
    context.covered ??=
      context.shown.size === 0
        ? [...context.writtenBy]
        : [...context.shown.values()].flatMap(({ version }) => this.writes.get(version) ?? []);
    return context.covered;
  }

  #see(operation: Operation, siblings: readonly SeenSibling[]): void {
    this.gets.push({ operation, siblings });
    for (const sibling of siblings) this.#write(sibling.version).shownBy(operation, sibling);
    const { context } = operation.causality ?? {};
    if (context === undefined) return;
    const observed = this.#context(context);
    for (const sibling of siblings) observed.shown.set(sibling.dot, sibling);
  }

  #write(id: string): SiblingWrite {
    return this.writes.getOrInsertComputed(id, () => new SiblingWrite(id));
  }

  #context(text: string): Context {
    const context = this.#contexts.getOrInsertComputed(text, () => ({
      shown: new Map(),
      writtenBy: new Set(),
      covered: undefined,
    }));
    context.covered = undefined;
    return context;
  }
}

export function siblingHistories({ operations, replicas }: History): readonly SiblingHistory[] {
  const byKey = new Map<string, SiblingHistory>();
  const of = (key: string): SiblingHistory =>
    byKey.getOrInsertComputed(key, () => new SiblingHistory(key));
  for (const operation of operations) {
    if (operation.causality !== undefined) of(operation.key).add(operation);
  }
  for (const { records } of replicas) {
    for (const [key, { siblings }] of records) {
      if (siblings !== undefined) of(key).hold(siblings);
    }
  }
  return [...byKey.values()];
}
