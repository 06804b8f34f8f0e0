import type { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import type { Rule } from "./rules.ts";
import { FAULTS_END, Scheduler, send, type Process } from "./scheduler.ts";

type Key = 0 | 1 | 2;
/** The number of the transaction that wrote it; 0 is no value. */
type Value = number;
type Intent = { readonly id: string; readonly placedAt: number } & (
  | { readonly kind: "pending"; readonly primary: Key; readonly staged: Value | undefined }
  | { readonly kind: "committed"; readonly timestamp: number; readonly secondaries: Key[] }
);

/** Linearizable, as ../../../node/tombstone-gc/register-model.ts shows. */
interface Register {
  readonly value: Value;
  readonly timestamp: number;
  readonly intent?: Intent | undefined;
  /** The write history: a transaction's commit timestamp, or its rejection. */
  readonly recent: ReadonlyMap<Transaction, number | "rejected">;
}
type Site = Record<Key, Register> & { isFrozen?: true };

interface Transaction {
  readonly beganAt: number;
  readonly checks: ReadonlyMap<Key, Value>;
  readonly writes: ReadonlyMap<Key, Value>;
  isRetried?: boolean;
  committedAt?: number;
  end?: "acknowledged" | "rejected" | "too old";
}

const KEYS: readonly Key[] = [0, 1, 2];
const EMPTY: Register = { value: 0, timestamp: 0, recent: new Map() };
const PATIENCE = 15;

/**
 * Transactions on three registers, with steps that are delayed and repeated, coordinators that crash, clients that retry,
 * garbage collection, old disks, a changing lock order and a mirror's promotion. It shares no code with the
 * implementation. A commit step takes effect in `#states` at once, and everything else must agree with that.
 */
export class TransactionModel {
  readonly #rng: SeededRng;
  readonly #omitted: Rule | undefined;
  readonly #time: Scheduler;
  readonly #states: (readonly Value[])[] = [[0, 0, 0]];
  readonly #transactions: Transaction[] = [];
  /** The transaction of each attempt, and the attempt that it waits for under its lock order. */
  readonly #attempts = new Map<string, { of: Transaction; order: Key[]; waitsFor?: string }>();
  readonly #oldDisks: Site[] = [];
  #site: Site = { 0: EMPTY, 1: EMPTY, 2: EMPTY };
  #order = [...KEYS];
  #watermark = 0;
  #violation: string | undefined;

  constructor(rng: SeededRng, omitted?: Rule) {
    this.#rng = rng;
    this.#omitted = omitted;
    this.#time = new Scheduler(rng);
  }

  /** @returns the first violation of safety or liveness, if any */
  run(): string | undefined {
    const time = this.#time;
    const actions = [
      () => time.spawn(this.#readAtomically(this.#site)),
      () => time.spawn(this.#readAtomically(this.#site)),
      () => this.#expire(this.#pick(KEYS)),
      () => this.#collect(),
      () => this.#useOldDisk(this.#pick(KEYS)),
      () => (this.#order = this.#shuffled(KEYS)),
    ].filter(() => this.#rng.below(2) === 0);
    const span = FAULTS_END / this.#pick([1, 2, 4]);
    const sometime = (run: () => void): void => time.after(span * this.#rng.fraction(), run);
    for (let count = this.#pick([4, 8, 16]); count > 0; count--) sometime(() => this.#begin());
    for (const action of actions) for (let count = 8; count > 0; count--) sometime(action);
    if (this.#rng.below(4) === 0) sometime(() => this.#promote());
    this.#sweep();
    this.#require(time.run(), "a client never finishes, or an intent stays");
    for (const key of KEYS)
      this.#require(this.#site[key].value === this.#values[key], "lost write");
    return this.#violation;
  }

  /** A client that checks what it has just read, and retries until it has an outcome. */
  #begin(): void {
    const number = this.#transactions.length + 1;
    const keys = this.#shuffled(KEYS).slice(this.#rng.below(3));
    const written = keys.filter((_, at) => at === 0 || this.#rng.below(3) > 0);
    const checked = keys.filter((key) => !written.includes(key) || this.#rng.below(3) === 0);
    const transaction: Transaction = {
      beganAt: this.#time.now,
      checks: new Map(checked.map((key) => [key, this.#pick([0, this.#values[key] ?? 0])])),
      writes: new Map(written.map((key) => [key, this.#pick([0, number])])),
    };
    this.#transactions.push(transaction);
    const request = (isRetry: boolean): void => {
      if (transaction.end !== undefined) return;
      transaction.isRetried = isRetry;
      this.#time.spawn(this.#coordinate(transaction, this.#site, isRetry));
      this.#time.after(this.#time.now < FAULTS_END ? this.#pick([15, 60]) : 120, () =>
        request(true),
      );
    };
    request(false);
  }

  *#coordinate(transaction: Transaction, site: Site, isRetry: boolean): Process {
    const { checks, writes } = transaction;
    const order = this.#order;
    const keys = order.filter((key) => checks.has(key) || writes.has(key));
    const isFixed = this.#applies("the anchor does not depend on the lock order");
    const anchor = (isFixed ? KEYS : order).find((key) => writes.has(key)) ?? 0;
    let end;
    do {
      const name = `${this.#attempts.size}/`;
      this.#attempts.set(name, { of: transaction, order });
      end = yield* this.#attempt(site, { name, keys, anchor, isParallel: end === undefined });
    } while (end === "again" && transaction.end === undefined);
    const records = isRetry && this.#applies("the rejection of a retry is recorded");
    while (end === "unmet" && !transaction.end && this.#applies("a rejection asks the anchor"))
      end = yield* send(() => this.#reject(site, anchor, transaction, records));
    if (end === "again" || end === "frozen" || (end === "unmet" && transaction.end)) return;
    if (end === "too old") return void (transaction.end ??= end);
    if (end === "unmet" || end === "rejected") {
      // A client that has sent a retry no longer waits for its first request.
      if (!isRetry && transaction.isRetried) return;
      this.#require(transaction.committedAt === undefined, "a committed transaction is rejected");
      return void (transaction.end = "rejected");
    }
    if (this.#applies("a retry is acknowledged only when every key has its version"))
      for (const key of end === "committed" ? [] : writes.keys()) yield* this.#read(site, key);
    const { committedAt = Infinity } = transaction;
    for (const { timestamp } of [...writes.keys()].map((key) => site[key]))
      this.#require(timestamp >= committedAt || committedAt <= this.#watermark, "a listing lags");
    transaction.end = "acknowledged";
  }

  *#attempt(site: Site, plan: { name: string; keys: Key[]; anchor: Key; isParallel: boolean }) {
    const { name, keys, anchor, isParallel } = plan;
    const [primary = 0, ...others] = keys;
    // Parallel steps take effect in some order.
    const locks = [primary, ...(isParallel ? this.#shuffled(others) : others)];
    if (!this.#applies("the primary is locked first")) locks.reverse();
    const mayWait = (key: Key, at: number): boolean =>
      !this.#applies("an attempt waits only for a key after those it holds") ||
      locks.slice(0, at).every((held) => keys.indexOf(held) < keys.indexOf(key));
    let [id, timestamp] = [name, 0];
    for (const [at, key] of locks.entries()) {
      const step = {
        key,
        id: key === primary ? name : id,
        name,
        primary,
        isAnchor: key === anchor,
      };
      let result = yield* send(() => this.#lock(site, step));
      while (typeof result === "object" && !result.id.startsWith(name) && mayWait(key, at)) {
        this.#checkDeadlock(site, name, key);
        if (this.#isOverdue(result)) yield* this.#resolve(site, key, result);
        result = yield* send(() => this.#lock(site, step));
      }
      delete this.#attempts.get(name)?.waitsFor;
      if (typeof result !== "object" || !result.id.startsWith(name)) {
        for (const held of keys) yield* send(() => this.#release(site, held, name));
        return typeof result === "object" ? "again" : result;
      }
      [id, timestamp] = [key === primary ? result.id : id, Math.max(timestamp, result.placedAt)];
    }
    yield* send(() => this.#commit(site, primary, id, timestamp));
    const record = yield* send(() => site[primary].intent);
    for (const key of keys) yield* this.#resolve(site, key, { id, primary });
    return record?.kind === "committed" && record.id === id ? "committed" : "again";
  }

  /** Aborts the transaction unless it has committed, and otherwise completes it. */
  *#resolve(site: Site, key: Key, { id, primary = key }: { id: string; primary?: Key }): Process {
    const record = yield* send(() => this.#release(site, primary, id));
    const isCommitted = record?.kind === "committed" && record.id.startsWith(id);
    if (!isCommitted || !record.secondaries.includes(key))
      yield* send(() => this.#release(site, key, id));
    if (!isCommitted) return;
    const forget = (): void => {
      if (site[primary].intent === record) site[primary] = { ...site[primary], intent: undefined };
    };
    if (!this.#applies("the commit record stays until every key has its version")) yield forget;
    for (const other of record.secondaries)
      yield* send(() => this.#release(site, other, id, record.timestamp));
    yield forget;
  }

  *#read(site: Site, key: Key): Process<Register> {
    const found = yield* send(() => site[key]);
    const { intent } = found;
    if (intent?.kind !== "pending" || intent.primary === key) return found;
    if (found.value === 0 && !this.#applies("a read of an absent key heeds its intent"))
      return found;
    const record = yield* send(() => site[intent.primary].intent);
    const isOwn = record?.id.startsWith(intent.id) === true;
    if (isOwn && record.kind === "pending") return found;
    const committedAt = isOwn && record.kind === "committed" ? record.timestamp : undefined;
    yield* send(() => this.#release(site, key, intent.id, committedAt));
    return yield* send(() => site[key]);
  }

  /** If the two passes differ, the implementation locks the keys, like a transaction of checks. */
  *#readAtomically(site: Site): Process {
    const first = this.#states.length - 1;
    const beganAt = this.#time.now;
    const passes = [{ ...site }, { ...site }] as [Site, Site];
    for (const pass of passes)
      for (const key of this.#shuffled(KEYS)) pass[key] = yield* this.#read(site, key);
    const field = this.#applies("an atomic read compares tombstones") ? "timestamp" : "value";
    const isSame = KEYS.every((key) => passes[0][key][field] === passes[1][key][field]);
    if ((!isSame && this.#applies("an atomic read reads twice")) || beganAt <= this.#watermark)
      return;
    const found = KEYS.map((key) => passes[1][key].value).join();
    const existed = this.#states.slice(first).some((values) => values.join() === found);
    this.#require(existed, "a read is fractured or stale");
  }

  #lock(site: Site, step: { key: Key; id: string; name: string; primary: Key; isAnchor: boolean }) {
    const { key, name, primary, isAnchor } = step;
    const { value, intent, recent } = site[key];
    const transaction = this.#transactionOf(name);
    const isOld = transaction.beganAt <= this.#watermark;
    if (isOld && this.#applies("a lock from before the GC watermark is refused")) return "too old";
    if (intent !== undefined) return intent;
    if (site.isFrozen && this.#applies("a frozen source refuses new intents")) return "frozen";
    const earlier = isAnchor ? recent.get(transaction) : undefined;
    if (earlier !== undefined) return earlier;
    if ((transaction.checks.get(key) ?? value) !== value) return "unmet";
    const [placedAt, staged] = [this.#time.now, transaction.writes.get(key)];
    const isUnique = key === primary && this.#applies("the primary's id is never placed again");
    const id = isUnique ? `${step.id}${placedAt}/` : step.id;
    const placed = { kind: "pending", id, placedAt, primary, staged } as const;
    if (staged !== undefined || key === primary || this.#applies("a checked key gets an intent"))
      site[key] = { ...site[key], intent: placed };
    return placed;
  }

  #commit(site: Site, key: Key, id: string, timestamp: number): void {
    const { intent } = site[key];
    if (intent?.kind !== "pending" || intent.id !== id) return;
    const transaction = this.#transactionOf(id);
    const { checks, writes, committedAt, end } = transaction;
    this.#require(committedAt === undefined, "a transaction commits twice");
    this.#require(end !== "rejected", "a rejected transaction commits");
    for (const [at, value] of checks) this.#require(this.#values[at] === value, "a check is false");
    transaction.committedAt = timestamp;
    this.#takeEffect(writes);
    this.#release(site, key, id, timestamp);
    const secondaries = [...writes.keys()].filter((other) => other !== key);
    site[key] = { ...site[key], intent: { ...intent, kind: "committed", timestamp, secondaries } };
  }

  /** @returns the key's intent afterwards */
  #release(site: Site, key: Key, id: string, committedAt?: number): Intent | undefined {
    const { intent, timestamp, recent } = site[key];
    if (intent?.kind !== "pending" || !(intent.id.startsWith(id) || id.startsWith(intent.id)))
      return intent;
    site[key] = { ...site[key], intent: undefined };
    if (committedAt === undefined || intent.staged === undefined) return undefined;
    if (committedAt <= timestamp && this.#applies("a release never replaces a later version"))
      return undefined;
    const listed = new Map(recent).set(this.#transactionOf(id), committedAt);
    site[key] = { value: intent.staged, timestamp: committedAt, recent: listed };
    return undefined;
  }

  #reject(site: Site, key: Key, transaction: Transaction, records: boolean) {
    const { intent, recent, timestamp, value } = site[key];
    if (transaction.beganAt <= this.#watermark) return "too old";
    if (site.isFrozen) return "frozen";
    if (intent?.kind === "pending") return "unmet";
    const earlier = recent.get(transaction);
    if (earlier !== undefined) return earlier;
    const listed = records ? new Map(recent).set(transaction, "rejected") : recent;
    site[key] = { intent, value, timestamp: value ? timestamp : this.#time.now, recent: listed };
    return "rejected";
  }

  #expire(key: Key): void {
    const site = this.#site;
    const isLocked = site[key].intent?.kind === "pending";
    if (site.isFrozen || (isLocked && this.#applies("expiry waits for an intent"))) return;
    site[key] = { ...site[key], value: 0, timestamp: this.#time.now };
    this.#takeEffect(new Map([[key, 0]]));
  }

  #collect(): void {
    this.#watermark = this.#time.now - 20;
    for (const key of KEYS) {
      const { value, timestamp, intent } = this.#site[key];
      const isKept = intent && this.#applies("a register with an intent is not collected");
      if (value === 0 && timestamp <= this.#watermark && !isKept) this.#site[key] = EMPTY;
    }
  }

  /** One replica restarts on an old copy. The others outvote it, unless they have collected the register. */
  #useOldDisk(key: Key): void {
    const site = this.#site;
    this.#oldDisks.push({ ...site });
    const old = this.#pick(this.#oldDisks)[key];
    if (site[key] === EMPTY && !this.#applies("a resync discards what its sources have collected"))
      site[key] = old;
    const { intent } = old;
    if (intent === undefined) return;
    if (this.#applies("recovery asks the primary, whatever its own copy says"))
      this.#time.spawn(this.#resolve(site, key, intent));
    else this.#release(site, key, intent.id);
  }

  /** The target gets the versions and write histories, but no intents. */
  #promote(): void {
    const source = Object.assign(this.#site, { isFrozen: true });
    const isDrained = KEYS.every((key) => source[key].intent === undefined);
    if (!isDrained && this.#applies("a promotion waits for the source's intents"))
      return this.#time.after(5, () => this.#promote());
    const copy = (key: Key): Register => ({ ...source[key], intent: undefined });
    this.#site = { 0: copy(0), 1: copy(1), 2: copy(2) };
  }

  /** The replicas' recovery. It goes on while anything is unfinished. */
  #sweep(): void {
    const site = this.#site;
    for (const key of this.#applies("replicas end overdue transactions") ? KEYS : []) {
      const { intent } = site[key];
      if (intent && this.#isOverdue(intent)) this.#time.spawn(this.#resolve(site, key, intent));
    }
    const isBusy = this.#transactions.some(({ end }) => end === undefined);
    if (isBusy || this.#time.now < FAULTS_END + 200 || KEYS.some((key) => site[key].intent))
      this.#time.after(PATIENCE, () => this.#sweep());
  }

  /** Only a change of the lock order may cause a cycle of waits, which then lasts until an intent is overdue. */
  #checkDeadlock(site: Site, name: string, key: Key): void {
    const waiter = this.#attempts.get(name);
    if (waiter === undefined) return;
    waiter.waitsFor = `${key}`;
    const holderOf = (at?: string) => site[Number(at) as Key]?.intent?.id.replace(/\/.*/, "/");
    const holder = this.#attempts.get(holderOf(waiter.waitsFor) ?? "");
    const isCycle = holder !== waiter && holderOf(holder?.waitsFor) === name;
    this.#require(!isCycle || holder?.order !== waiter.order, "a deadlock");
  }

  #isOverdue({ placedAt }: Intent): boolean {
    return this.#time.now > placedAt + PATIENCE * (this.#time.now < FAULTS_END ? 1 : 3);
  }

  #transactionOf(id: string): Transaction {
    return this.#attempts.get(id.replace(/\/.*/, "/"))?.of as Transaction;
  }

  get #values(): readonly Value[] {
    return this.#states.at(-1) ?? [];
  }

  #takeEffect(writes: ReadonlyMap<Key, Value>): void {
    this.#states.push(KEYS.map((key) => writes.get(key) ?? this.#values[key] ?? 0));
  }

  #require(holds: boolean, violation: string): void {
    if (!holds) this.#violation ??= violation;
  }

  #applies(rule: Rule): boolean {
    return rule !== this.#omitted;
  }

  #shuffled(keys: readonly Key[]): Key[] {
    const left = [...keys];
    return keys.flatMap(() => left.splice(this.#rng.below(left.length), 1));
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#rng.below(choices.length)] as T;
  }
}
