import {
  ClientProcess,
  versionedOf,
  type ClientModules,
  type ClientOptions,
} from "./client-process.ts";

/** A set or a counter that clients keep in the value of one key. */
export interface Merging {
  /** The value that contains all of these texts and the addition. */
  readonly add: (
    texts: readonly string[],
    addition: { readonly process: number; readonly nth: number },
  ) => string;
  /** The merged value of the texts. */
  readonly read: (texts: readonly string[]) => readonly string[] | number;
  /** What one addition adds. */
  readonly amount: (addition: {
    readonly process: number;
    readonly nth: number;
  }) => string | number;
}

/** Each addition is an element of its own. */
export const ELEMENTS: Merging = {
  amount: ({ process, nth }) => `${process}.${nth}`,
  add: (texts, addition) => [...elementsOf(texts), ELEMENTS.amount(addition)].join(),
  read: (texts) => [...elementsOf(texts)],
};

/** Each process has its own entry. An entry only grows, so the greatest value found wins. */
export const COUNTS: Merging = {
  amount: () => 1,
  add(texts, { process }) {
    const counts = countsOf(texts);
    counts.set(process, (counts.get(process) ?? 0) + 1);
    return JSON.stringify([...counts]);
  },
  read: (texts) => [...countsOf(texts).values()].reduce((sum, count) => sum + count, 0),
};

/** One client of such a key: it reads, merges and writes with the context of what it has read. */
export class MergedKey {
  readonly #recorder: ClientModules["recorder"];
  readonly #process: ClientProcess;
  readonly #merging: Merging;
  #added = 0;

  constructor(options: ClientOptions, modules: ClientModules, merging: Merging) {
    this.#recorder = modules.recorder;
    this.#process = new ClientProcess(options, modules);
    this.#merging = merging;
  }

  async add(key: string): Promise<boolean> {
    const { id, request, sizes } = this.#process;
    this.#added += 1;
    const addition = { process: id, nth: this.#added };
    const merge = (texts: readonly string[]): string => this.#merging.add(texts, addition);
    this.#recorder.written.add(key);
    const { timed } = await this.#process.attempt((it) =>
      versionedOf(it).update(key, merge, request),
    );
    this.#recorder.add({
      ...timed,
      kind: "add",
      key,
      value: this.#merging.amount(addition),
      sizes,
    });
    return timed.outcome === "ok";
  }

  async read(key: string): Promise<boolean> {
    const { request, sizes } = this.#process;
    const { timed, result } = await this.#process.attempt(async (connection) =>
      this.#merging.read(await versionedOf(connection).texts(key, request)),
    );
    this.#recorder.add({ ...timed, kind: "read", key, value: result, sizes });
    return timed.outcome === "ok";
  }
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
