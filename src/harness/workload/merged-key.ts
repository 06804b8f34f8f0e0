import { KvError, hasCode } from "../../client/client.ts";
import type { KvClient, SiblingContent } from "../../client/client.ts";
import { contentsOf } from "../../client/responses/reading.ts";
import type { CollectionOperation } from "../../checker/collection-operation.ts";
import type { SessionModules, SessionOptions } from "./session.ts";

/** A set or a counter that clients keep in the value of one key. */
export interface Merging<V extends readonly string[] | number> {
  /** The value that contains all of these texts and the addition. */
  readonly add: (
    texts: readonly string[],
    addition: { readonly process: number; readonly nth: number },
  ) => string;
  /** The merged value of the texts. */
  readonly read: (texts: readonly string[]) => V;
  /** What one addition adds. */
  readonly amount: (addition: {
    readonly process: number;
    readonly nth: number;
  }) => string | number;
}

/** Each addition is an element of its own. */
export const ELEMENTS: Merging<readonly string[]> = {
  amount: ({ process, nth }) => `${process}.${nth}`,
  add: (texts, addition) => [...elementsOf(texts), ELEMENTS.amount(addition)].join(),
  read: (texts) => [...elementsOf(texts)],
};

/** Each process has its own entry. An entry only grows, so the greatest value found wins. */
export const COUNTS: Merging<number> = {
  amount: () => 1,
  add(texts, { process }) {
    const counts = countsOf(texts);
    counts.set(process, (counts.get(process) ?? 0) + 1);
    return JSON.stringify([...counts]);
  },
  read: (texts) => [...countsOf(texts).values()].reduce((sum, count) => sum + count, 0),
};

/** The maximum number of read-merge-write rounds for one update under contention. */
const ROUNDS_MAX = 12;

/** One client of such a key: it reads, merges and writes with the context of what it has read. */
export class MergedKey<V extends readonly string[] | number> {
  readonly #options: SessionOptions;
  readonly #modules: SessionModules;
  readonly #merging: Merging<V>;
  #process: number;
  #added = 0;

  constructor(options: SessionOptions, modules: SessionModules, merging: Merging<V>) {
    this.#options = options;
    this.#modules = modules;
    this.#merging = merging;
    this.#process = modules.recorder.newProcess();
  }

  async add(key: string): Promise<boolean> {
    const { bucket, r, w, timeoutMs } = this.#options;
    this.#added += 1;
    const addition = { process: this.#process, nth: this.#added };
    const merge = (contents: readonly SiblingContent[]): string =>
      this.#merging.add(textsOf(contents), addition);
    return this.#record({ kind: "add", key, value: this.#merging.amount(addition) }, (client) =>
      client.update(key, merge, { bucket, r, w, timeoutMs, roundsMax: ROUNDS_MAX }),
    );
  }

  read(key: string): Promise<boolean> {
    const { bucket, r, timeoutMs } = this.#options;
    return this.#record({ kind: "read", key, value: undefined }, async (client) => {
      const reading = await client.get(key, { bucket, r, timeoutMs });
      return this.#merging.read(textsOf(contentsOf(reading)));
    });
  }

  async #record(
    plan: Pick<CollectionOperation, "kind" | "key" | "value">,
    perform: (client: KvClient) => Promise<unknown>,
  ): Promise<boolean> {
    const { recorder, endpoints, rng } = this.#modules;
    const endpoint = endpoints[rng.below(endpoints.length)];
    if (endpoint === undefined) throw new Error("a client has endpoints");
    if (plan.kind === "add") recorder.written.add(plan.key);
    const { n, r, w } = this.#options;
    const sizes = { n, r, w };
    const call = recorder.now();
    const common = { ...plan, client: this.#process, call, sizes, node: endpoint.node };
    try {
      const told = await perform(endpoint.client);
      const value = plan.kind === "read" ? (told as V) : plan.value;
      recorder.add({ ...common, value, end: recorder.now(), outcome: "ok" } as CollectionOperation);
      return true;
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      // If the read failed, the write that would have followed was never sent.
      const readOnly = hasCode(error, "read-timeout", "read-unavailable", "read-unconfirmed");
      const outcome = readOnly ? "not-applied" : error.outcome;
      const end = outcome === "unknown" ? undefined : recorder.now();
      recorder.add({ ...common, end, outcome, error: error.code } as CollectionOperation);
      if (outcome === "unknown") this.#process = recorder.newProcess();
      return false;
    }
  }
}

function textsOf(contents: readonly SiblingContent[]): readonly string[] {
  return contents.map(({ value }) => Buffer.from(value ?? []).toString());
}

function elementsOf(texts: readonly string[]): ReadonlySet<string> {
  return new Set(texts.flatMap((text) => (text === "" ? [] : text.split(","))));
}

function countsOf(texts: readonly string[]): Map<number, number> {
  const counts = new Map<number, number>();
  for (const text of texts) {
    if (text === "") continue;
    for (const [process, count] of JSON.parse(text) as [number, number][]) {
      counts.set(process, Math.max(count, counts.get(process) ?? 0));
    }
  }
  return counts;
}
