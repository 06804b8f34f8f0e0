// Runs the real merge and stored form on three modelled replicas, and compares every read with a model in which each
// added unit has a unique tag. `node model.ts SEEDS` prints the first difference, as JSON.
import { applyEdit, type Edit } from "../../../../src/client/crdt/edit.ts";
import { contentOf, stateOf, type StoredValue } from "../../../../src/client/crdt/read.ts";
import type { CrdtType } from "../../../../src/client/crdt/state.ts";
import { encode } from "../../../../src/client/crdt/stored-form.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { mix32 } from "../../../../src/core/encoding/hash.ts";
import type { ActorId } from "../../../../src/core/ids.ts";
import { subActorOf } from "../../../../src/core/version/siblings/sub-actors.ts";

interface Scenario {
  readonly type: CrdtType;
  readonly changes: number;
  readonly items: number;
  readonly replicas: number;
  /** Chances per step. */
  readonly sync: number;
  readonly crash: number;
  /** The chance that a write is stored twice. */
  readonly retry: number;
  /** Removes amounts too. Only within one origin is it defined which units are the oldest. */
  readonly partial?: boolean;
  /** Beyond the limits of the state, removed units may return, but none may be lost. */
  readonly mayKeep?: boolean;
}

const LONG = { changes: 200, items: 4, replicas: 3, sync: 0.02, crash: 0.005, retry: 0 };
const RETRIES = { changes: 30, items: 3, replicas: 3, sync: 0.2, crash: 0.05, retry: 0.4 };

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "counts, long partitions": { type: "counts", ...LONG },
  "set, long partitions": { type: "set", ...LONG, items: 20 },
  "counts, retries": { type: "counts", ...RETRIES },
  "set, retries": { type: "set", ...RETRIES },
  "counts, amounts": { type: "counts", ...LONG, replicas: 1, crash: 0, partial: true },
  "counts, many items and crashes": { type: "counts", ...LONG, items: 60, sync: 1, crash: 0.2 },
  "counts, beyond the limits": { type: "counts", ...LONG, items: 60, crash: 0.2, mayKeep: true },
};

/** Bit sets of tags, which are numbered in the order in which they were first stored. */
interface Tags {
  readonly added: bigint;
  readonly removed: bigint;
}

interface Version extends StoredValue, Tags {
  readonly id: string;
  readonly timestamp: number;
}

interface Replica {
  generation: number;
  readonly live: Set<Version>;
  readonly superseded: Set<Version>;
}

interface Write extends Tags {
  readonly id: string;
  readonly value: Uint8Array;
  readonly context: readonly Version[];
  readonly amounts: ReadonlyMap<string, number>;
  own?: bigint;
}

class Run {
  readonly #scenario: Scenario;
  readonly #replicas: readonly Replica[];
  readonly #tagsByItem = new Map<string, bigint>();
  readonly #inFlight: { write: Write; at: number }[] = [];
  #random: number;
  #tags = 0n;
  #clock = 0;

  constructor(scenario: Scenario, seed: number) {
    this.#scenario = scenario;
    this.#random = mix32(seed);
    this.#replicas = Array.from({ length: scenario.replicas }, () => ({
      generation: 1,
      live: new Set(),
      superseded: new Set(),
    }));
  }

  run(): void {
    const { changes, sync, crash, retry } = this.#scenario;
    for (let step = 0; step < changes; step++) {
      const write = this.#prepare(`${step}.change`);
      // Most writes are stored at once, and a few after many others.
      const delay = (): number => (this.#chance(0.8) ? 0 : this.#below(this.#chance(0.8) ? 5 : 60));
      this.#inFlight.push({ write, at: step + delay() });
      if (this.#chance(retry)) this.#inFlight.push({ write, at: step + this.#below(10) });
      for (const due of this.#inFlight.filter(({ at }) => at === step)) this.#store(due.write);
      if (this.#chance(sync)) this.#sync(this.#replica(), this.#replica());
      if (this.#chance(crash)) this.#replica().generation++;
    }
    for (const late of this.#inFlight.filter(({ at }) => at >= changes)) this.#store(late.write);
    for (const to of this.#replicas) for (const from of this.#replicas) this.#sync(to, from);
    this.#read(this.#replica());
  }

  #prepare(id: string): Write {
    const { type } = this.#scenario;
    const replica = this.#replica();
    const { values, added, removed } = this.#read(replica);
    const edit = this.#edit();
    let taken = edit.kind === "clear" ? added : 0n;
    for (const [item, amount] of edit.kind === "clear" ? [] : edit.amounts) {
      const live = added & ~removed & (this.#tagsByItem.get(item) ?? 0n);
      if (edit.kind === "remove") taken |= lowestBits(live, amount);
      else if (type === "set") taken |= live;
    }
    const value = utf8(encode(applyEdit(stateOf(type, values), edit, { id })));
    const amounts = edit.kind === "add" ? edit.amounts : new Map();
    return { id, value, context: [...replica.live], amounts, added, removed: removed | taken };
  }

  #edit(): Edit {
    const { type, items, partial = false } = this.#scenario;
    if (this.#chance(0.01)) return { kind: "clear" };
    const kind = this.#chance(0.7) ? "add" : "remove";
    const hasAmount = kind === "add" || (partial && this.#chance(0.8));
    const some = type === "set" ? 1 : 1 + this.#below(3);
    const names = Array.from({ length: 1 + this.#below(2) }, () => `item${this.#below(items)}`);
    return { kind, amounts: new Map(names.map((item) => [item, hasAmount ? some : Infinity])) };
  }

  #store(write: Write): void {
    const replica = this.#replica();
    write.own ??= this.#newTags(write.amounts);
    const directory = this.#replicas.indexOf(replica).toString(16).padStart(16, "0");
    const own = (directory + replica.generation.toString(16).padStart(8, "0")) as ActorId;
    const actor = this.#chance(0.5) ? own : subActorOf(own, this.#below(32));
    const timestamp = ++this.#clock;
    const version = `${actor}-${timestamp.toString(36)}`;
    const { id, value, removed, context } = write;
    const added = write.added | write.own;
    const stored = { id, value, contentType: undefined, version, timestamp, added, removed };
    this.#sync(replica, { live: new Set([stored]), superseded: new Set(context) });
  }

  #newTags(amounts: ReadonlyMap<string, number>): bigint {
    let all = 0n;
    for (const [item, amount] of amounts) {
      const tags = ((1n << BigInt(amount)) - 1n) << this.#tags;
      this.#tags += BigInt(amount);
      this.#tagsByItem.set(item, (this.#tagsByItem.get(item) ?? 0n) | tags);
      all |= tags;
    }
    return all;
  }

  #sync(to: Replica, from: Omit<Replica, "generation">): void {
    for (const version of from.superseded) to.superseded.add(version);
    for (const version of from.live) to.live.add(version);
    for (const version of to.live) if (to.superseded.has(version)) to.live.delete(version);
  }

  /** @throws if the content differs from the model's */
  #read({ live }: Replica): Tags & { readonly values: readonly Version[] } {
    const { type, mayKeep = false } = this.#scenario;
    // Like a node, it returns only the newest copy of a write.
    const values = [...live]
      .toSorted((a, b) => b.timestamp - a.timestamp)
      .filter(({ id }, at, all) => all.findIndex((other) => other.id === id) === at);
    const added = values.reduce((all, version) => all | version.added, 0n);
    const removed = values.reduce((all, version) => all | version.removed, 0n);
    const content = contentOf(type, values);
    const shown = (count: number): number => (type === "set" ? Math.min(1, count) : count);
    for (const [item, tags] of this.#tagsByItem) {
      const least = shown(countBits(tags & added & ~removed));
      const most = mayKeep ? shown(countBits(tags & added)) : least;
      const found = shown(content.get(item) ?? 0);
      if (found < least || found > most)
        throw new Error(`at ${this.#clock}, ${item} is ${found} instead of ${least}`);
    }
    return { values, added, removed };
  }

  #replica(): Replica {
    return this.#replicas[this.#below(this.#replicas.length)] as Replica;
  }

  #chance(probability: number): boolean {
    return this.#below(1_000) < probability * 1_000;
  }

  #below(limit: number): number {
    return mix32(++this.#random) % limit;
  }
}

function countBits(bits: bigint): number {
  let count = 0;
  for (let rest = bits; rest > 0n; rest &= rest - 1n) count++;
  return count;
}

function lowestBits(bits: bigint, count: number): bigint {
  let rest = bits;
  for (let taken = 0; taken < count && rest > 0n; taken++) rest &= rest - 1n;
  return bits ^ rest;
}

/** @param most stops after this many scenarios have shown a difference */
export function differences(seeds: number, most = Infinity): string[] {
  const found: string[] = [];
  const passing = new Map(Object.entries(SCENARIOS));
  for (let seed = 1; seed <= seeds; seed++) {
    for (const [name, scenario] of passing) {
      try {
        new Run(scenario, seed).run();
      } catch (error) {
        passing.delete(name);
        if (found.push(`${name}, seed ${seed}: ${String(error)}`) >= most) return found;
      }
    }
  }
  return found;
}

if (import.meta.main) console.log(JSON.stringify(differences(Number(process.argv[2]), 1)));
