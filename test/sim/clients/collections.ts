import type { CollectionOperation } from "../../../src/test-bench/checker/collection-operation.ts";
import type { Operation } from "../../../src/test-bench/checker/history.ts";
import type { Plan } from "./attempt.ts";
import type { Client } from "./client.ts";
import { addAmount, addElement, elementsIn, sumOf } from "./collection-value.ts";
import { timeoutMs } from "./plans.ts";
import { presentAfter } from "./conditions.ts";
import type { Scenario } from "../scenario/scenario.ts";
import { ELEMENTS_PER_SET, storesCollectionAsOneValue } from "../scenario/workload-kind.ts";

/**
 * The maximum number of additions to a collection stored as a single value, because that value only
 * grows.
 */
const ADDITIONS_MAX = 60;
const AMOUNT_MAX = 3;
/**
 * A collection cannot be checked without its final read. After peers restart, a node may have to
 * wait one heartbeat for its configuration lease.
 */
const LAST_READ_MS = 3_000;

interface CollectionModules {
  readonly now: () => number;
  readonly nextId: () => string;
  readonly get: (client: Client, plan: Plan) => Promise<Operation>;
  /** Writes with retries. @returns the combined outcome of all attempts. */
  readonly put: (client: Client, plan: Plan) => Promise<Operation["outcome"]>;
}

/** The sets or counters of a run, and the operations on them. Each operation takes one or more gets and puts. */
export class Collections {
  readonly operations: CollectionOperation[] = [];
  readonly #scenario: Scenario;
  readonly #modules: CollectionModules;
  /** The number of additions started, by collection. */
  readonly #begun = new Map<string, number>();
  /** For counters: how often each client has switched to a new entry, see {@link #addToValue}. */
  readonly #entries = new Map<Client, number>();

  constructor(scenario: Scenario, modules: CollectionModules) {
    this.#scenario = scenario;
    this.#modules = modules;
  }

  async step(client: Client): Promise<void> {
    const { rng } = client;
    const names = this.#names();
    const name = names[rng.below(names.length)] ?? "";
    const begun = this.#begun.get(name) ?? 0;
    const wantsToAdd = rng.fraction() < 0.5;
    if (!wantsToAdd || begun >= this.#additionsMax) return this.#read(client, name);
    this.#begun.set(name, begun + 1);
    await (this.#isByKey ? this.#addKey(client, name, begun) : this.#addToValue(client, name));
  }

  async readAll(client: Client): Promise<void> {
    for (const name of this.#names()) await this.#read(client, name, LAST_READ_MS);
  }

  /** Each element of a set has a key of its own. */
  get #isByKey(): boolean {
    return !storesCollectionAsOneValue(this.#scenario);
  }

  get #additionsMax(): number {
    return this.#isByKey ? ELEMENTS_PER_SET : ADDITIONS_MAX;
  }

  #names(): readonly string[] {
    const { keys } = this.#scenario;
    const count = this.#isByKey ? keys / ELEMENTS_PER_SET : keys;
    return Array.from({ length: count }, (_, i) => (this.#isByKey ? `set-${i}` : `key-${i}`));
  }

  #keysOf(name: string): readonly string[] {
    if (!this.#isByKey) return [name];
    const first = Number(name.slice("set-".length)) * ELEMENTS_PER_SET;
    return Array.from({ length: ELEMENTS_PER_SET }, (_, i) => `key-${first + i}`);
  }

  async #addKey(client: Client, name: string, index: number): Promise<void> {
    const call = this.#modules.now();
    const key = this.#keysOf(name)[index] ?? "";
    const plan = this.#plan(client, "put", key);
    const outcome = await this.#modules.put(client, plan);
    this.#note(client, { name, call, outcome, added: plan.value });
  }

  /**
   * Read-modify-write, using the context of the read or a condition on the version read. A counter
   * has one entry per client, and its value is their sum. After a write with an unknown outcome the
   * client switches to a new entry, because it does not know the value of the old one.
   */
  async #addToValue(client: Client, name: string): Promise<void> {
    const call = this.#modules.now();
    const read = await this.#modules.get(client, this.#plan(client, "get", name));
    const { outcome, causality } = read;
    const plan = this.#plan(client, "put", name);
    const values = valuesOf(read);
    const amount = 1 + client.rng.below(AMOUNT_MAX);
    const isSet = this.#scenario.workload === "set";
    const added = isSet ? plan.writeId : amount;
    if (outcome !== "ok") {
      return this.#note(client, { name, call, outcome: "not-applied", added });
    }
    const entry = `c${client.number}.${this.#entries.get(client) ?? 0}`;
    const value = isSet
      ? addElement(values, plan.writeId)
      : addAmount(values, { id: plan.writeId, entry, amount });
    const context = causality?.context;
    const condition = this.#scenario.strong === undefined ? undefined : presentAfter(read);
    const result = await this.#modules.put(client, { ...plan, value, context, condition });
    if (result === "unknown") this.#entries.set(client, (this.#entries.get(client) ?? 0) + 1);
    this.#note(client, { name, call, outcome: result, added });
  }

  async #read(client: Client, name: string, patienceMs = 0): Promise<void> {
    const call = this.#modules.now();
    const values: string[] = [];
    let outcome: Operation["outcome"] = "ok";
    for (const key of this.#keysOf(name)) {
      const plan = this.#plan(client, "get", key);
      const got = await this.#modules.get(client, {
        ...plan,
        timeoutMs: Math.max(plan.timeoutMs, patienceMs),
      });
      if (got.outcome !== "ok") {
        outcome = "not-applied";
        break;
      }
      values.push(...valuesOf(got));
    }
    const value = this.#isByKey
      ? values
      : this.#scenario.workload === "set"
        ? elementsIn(values)
        : sumOf(values);
    const { n, r } = this.#sizes;
    this.operations.push({
      client: client.number,
      key: name,
      kind: "read",
      call,
      end: this.#modules.now(),
      outcome,
      value: outcome === "ok" ? value : undefined,
      // The result of the read is stored on R replicas.
      sizes: { n, r, w: r },
    });
  }

  #note(
    client: Client,
    {
      name,
      call,
      outcome,
      added,
    }: { name: string; call: number; outcome: Operation["outcome"]; added: string | number },
  ): void {
    const { n, r, w } = this.#sizes;
    this.operations.push({
      client: client.number,
      key: name,
      kind: "add",
      call,
      end: outcome === "unknown" ? undefined : this.#modules.now(),
      outcome,
      value: added,
      sizes: { n, r, w },
    });
  }

  /** While R and W change, every read must find every acknowledged element, but may use R=1. */
  get #sizes(): Pick<Scenario, "n" | "r" | "w"> {
    const { n, switchesQuorums } = this.#scenario;
    return switchesQuorums === true ? { n, r: 1, w: n } : this.#scenario;
  }

  #plan({ rng }: Client, kind: "get" | "put", key: string): Plan {
    const { r, w } = this.#scenario;
    const id = this.#modules.nextId();
    return {
      kind,
      key,
      writeId: id,
      value: id,
      ttlSeconds: undefined,
      r,
      w,
      durability: "sync",
      timeoutMs: timeoutMs(rng),
      attempt: 1,
      context: undefined,
    };
  }
}

/** The values that a get returned: all siblings, if the bucket keeps them. */
function valuesOf({ version, causality }: Operation): readonly string[] {
  const seen = causality?.siblings.map((it) => it.version) ?? [version];
  return seen.filter((it) => it !== undefined);
}
