import type {
  ReadVersion,
  Step,
  Transaction,
} from "../../../../../src/test-bench/checker/transaction.ts";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";

export const DEFECTS = [
  "write skew",
  "half-applied transaction",
  "fractured read",
  "stale read",
  "transaction applied twice",
  "lost update",
  "rejection with an effect",
  "rejection without a cause",
] as const;
export type Defect = (typeof DEFECTS)[number];

export interface ToyOptions {
  readonly seed: number;
  readonly operations: number;
  readonly keys: number;
  readonly clients: number;
  /** The share of requests without a response. Half of the writes among them take effect, often much later. */
  readonly unknown?: number;
  readonly defect?: Defect | undefined;
  /** The share of the defect's opportunities in which it shows. */
  readonly defectShare?: number;
}

export type State = Map<string, ReadVersion>;
type Response = Pick<Transaction, "outcome" | "steps" | "timestamp" | "failedIndex">;

export function fails({ key, check, write }: Step, state: State): boolean {
  const current = state.get(key);
  if (check !== undefined && check !== (current?.timestamp ?? "absent")) return true;
  if (write?.kind !== "increment") return false;
  const sum = Number(current?.value ?? 0) + write.delta;
  return !(sum >= (write.min ?? -Infinity) && sum <= (write.max ?? Infinity));
}

export function apply({ key, write }: Step, state: State, by: Omit<ReadVersion, "value">): void {
  if (write?.kind === "delete") state.delete(key);
  if (write?.kind === "put") state.set(key, { ...by, value: write.value });
  if (write?.kind === "increment")
    state.set(key, { ...by, value: String(Number(state.get(key)?.value ?? 0) + write.delta) });
}

/** Runs each request at one instant, and so is strictly serializable unless it has a defect. */
class ToyStore {
  readonly state: State = new Map();
  /** The state before the latest write. */
  former: State = new Map();
  #clock = 0;
  readonly #shows: (defect: Defect) => boolean;

  constructor(shows: (defect: Defect) => boolean) {
    this.#shows = shows;
  }

  read(keys: readonly string[]): Response {
    const [isStale, isFractured] = [this.#shows("stale read"), this.#shows("fractured read")];
    const steps = keys.map((key, i): Step => {
      const state = isStale || (isFractured && i % 2 === 1) ? this.former : this.state;
      return { key, read: state.get(key) ?? "absent" };
    });
    return { outcome: "ok", steps };
  }

  commit(steps: readonly Step[], writeId: string): Response {
    // Snapshot isolation validates only the written keys against the newest state.
    const isOld = ({ write }: Step): boolean => this.#shows(write ? "lost update" : "write skew");
    const failedIndex = steps.findIndex((it) => fails(it, isOld(it) ? this.former : this.state));
    if (failedIndex >= 0) {
      if (this.#shows("rejection with an effect"))
        this.#write(steps.slice(0, failedIndex), writeId);
      return { outcome: "rejected", steps, failedIndex };
    }
    if (steps[0]?.check !== undefined && this.#shows("rejection without a cause"))
      return { outcome: "rejected", steps, failedIndex: 0 };
    if (steps.every(({ write }) => write === undefined)) return { outcome: "ok", steps };
    const isHalf = steps.length > 1 && this.#shows("half-applied transaction");
    const timestamp = this.#write(isHalf ? steps.slice(0, 1) : steps, writeId);
    const [only] = steps;
    if (steps.length === 1 && only?.write?.kind === "increment") {
      const write = { ...only.write, result: Number(this.state.get(only.key)?.value) };
      return { outcome: "ok", steps: [{ ...only, write }], timestamp };
    }
    if (this.#shows("transaction applied twice")) this.#write(steps, writeId);
    return { outcome: "ok", steps, timestamp };
  }

  #write(steps: readonly Step[], writeId: string): number {
    this.former = new Map(this.state);
    const timestamp = ++this.#clock;
    for (const step of steps) apply(step, this.state, { timestamp, writeId });
    return timestamp;
  }
}

/** A history of random requests, which ends with a read of all keys. */
export function toyHistory(options: ToyOptions): Transaction[] {
  const { seed, operations, clients, unknown = 0, defect, defectShare = 0.5 } = options;
  const rng = new SeededRng(seed);
  const below = (limit: number): number => rng.below(limit);
  const store = new ToyStore((it) => it === defect && rng.fraction() < defectShare);
  const keys = Array.from({ length: options.keys }, (_, i) => `k${i}`);
  const freeAt = Array.from({ length: clients }, () => 0);
  const requests = Array.from({ length: operations }, (_, i) => {
    const client = i % clients;
    const call = (freeAt[client] ?? 0) + below(4);
    const isUnknown = rng.fraction() < unknown;
    const at = call + below(isUnknown && below(2) === 0 ? 100 : 8);
    freeAt[client] = isUnknown ? call + 8 : at + below(8);
    return { client, call, at, end: isUnknown ? undefined : freeAt[client], writeId: `w${i}` };
  });
  const stepOf = (key: string): Step => {
    const seen = (below(3) === 0 ? store.former : store.state).get(key)?.timestamp ?? "absent";
    const writes: Step["write"][] = [
      undefined,
      { kind: "put", value: String(below(4)) },
      { kind: "put", value: String(below(4)) },
      { kind: "delete" },
      { kind: "increment", delta: 1 + below(2) },
      { kind: "increment", delta: -1, min: 0 },
    ];
    const write = writes[below(writes.length)];
    return { key, write, check: write === undefined || below(2) === 0 ? seen : undefined };
  };
  const history = requests
    .sort((a, b) => a.at - b.at)
    .map(({ client, call, end, writeId }): Transaction => {
      const chosen = [...new Set(Array.from({ length: 1 + below(3) }, () => below(keys.length)))];
      const names = chosen.map((i) => `k${i}`);
      if (end !== undefined && below(5) < 2) return { client, call, end, ...store.read(names) };
      const steps = names.map(stepOf);
      const request = { client, call, end, writeId };
      if (end !== undefined) return { ...request, ...store.commit(steps, writeId) };
      if (below(2) === 0) store.commit(steps, writeId);
      return { ...request, steps, outcome: "unknown" };
    });
  const call = Math.max(...freeAt) + 200;
  return [...history, { client: clients, call, end: call + 1, ...store.read(keys) }];
}
