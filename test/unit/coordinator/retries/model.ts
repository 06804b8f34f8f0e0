import type { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";

/** A coordinator or a message in flight. It may stall at each `yield`, for any time or for good. */
export type Task<T = void> = Generator<void, T>;

export interface Write {
  readonly startedAt: number;
  attempts: number;
  ackedAt: number;
}

export interface Attempt {
  readonly write: Write;
  readonly node: Node;
  /** A replica that lacks the write id counts only if it knows all writes since then. */
  readonly since: number;
}

export interface Entry {
  readonly write: Write;
  readonly timestamp: number;
}

export const COMMON_RULES = {
  history: "an id that leaves the list enters the history",
  knowledge: "a replica whose history is too short does not count",
  retryAge: "a retry needs a history that reaches back to the first attempt",
} as const;

export type Node = 0 | 1 | 2;
export const NODES: readonly Node[] = [0, 1, 2];
const QUORUM = 2;
export const LIST_MAX = 2;
const STEPS = 24;

/** The ids that have left a replica's list, oldest first. */
class History {
  readonly entries: (Entry & { readonly at: number; readonly isCertain: boolean })[] = [];
  /** When the newest of the dropped ids left the list. */
  horizon = -1;
}

/**
 * The clients and the network of the models of docs/design/017-write-ids.md: one key on three replicas, with attempts
 * that stall and messages that are lost or delayed without limit. It shares no code with the implementation.
 */
export abstract class Model {
  protected readonly rng: SeededRng;
  protected readonly writes: Write[] = [];
  protected readonly histories = [new History(), new History(), new History()] as const;
  protected now = 0;
  readonly #omitted: string | undefined;
  readonly #stalled: Task[] = [];
  /** After how many steps a task stalls, and which nodes coordinate. Each run favours a few, to reach deep states. */
  readonly #bursts: readonly number[];
  readonly #coordinators: readonly Node[];

  constructor(rng: SeededRng, omitted?: string) {
    this.rng = rng;
    this.#omitted = omitted;
    this.#bursts = [1, 2, 3, 4].map(() => this.pick([1 + rng.below(9), 3 + rng.below(3), 99]));
    this.#coordinators = NODES.map(() => this.pick(NODES));
  }

  /** @returns the first violation of safety, if any */
  run(): string | undefined {
    const fault = this.rng.below(3);
    const resume = (): void =>
      this.#resume(this.#stalled.splice(this.rng.below(this.#stalled.length || 1), 1)[0]);
    const actions = [
      () => this.#send(this.#begin()),
      () => this.#send(this.pick(this.writes.filter(isPending).slice(0, 2)) ?? this.#begin()),
      resume,
      this.pick([resume, () => this.#send(this.#begin())]),
      () => fault === 1 && this.restart(this.pick(NODES)),
      () => fault === 2 && this.#dropOldest(this.pick(this.histories)),
    ];
    for (let step = 0; step < STEPS; step++) this.pick(actions)();
    return this.check();
  }

  /** @returns whether the attempt succeeded */
  protected abstract coordinate(attempt: Attempt): Task<boolean>;
  protected abstract restart(node: Node): void;
  protected abstract check(): string | undefined;

  /** Sends a request to all replicas. The one that a quorum does not need gets it at once, late or never. */
  protected *round<T>(handle: (node: Node) => T | undefined): Task<readonly T[] | undefined> {
    const responses: T[] = [];
    const left: Node[] = [...NODES];
    while (left.length > 0 && responses.length < QUORUM) {
      yield;
      const response = left.splice(this.rng.below(left.length), 1).map(handle)[0];
      if (response !== undefined) responses.push(response);
    }
    for (const node of left) if (this.rng.below(3) === 0) this.#resume(deliver(handle, node));
    return responses.length < QUORUM ? undefined : responses;
  }

  protected knowsEnough(node: Node, { since }: Attempt): boolean {
    return !this.applies(COMMON_RULES.knowledge) || this.histories[node].horizon < since;
  }

  protected applies(rule: string): boolean {
    return rule !== this.#omitted;
  }

  protected pick<T>(choices: readonly T[]): T {
    return choices[this.rng.below(choices.length || 1)] as T;
  }

  #begin(): Write {
    const write = { startedAt: ++this.now, attempts: 0, ackedAt: Infinity };
    this.writes.push(write);
    return write;
  }

  #send(write: Write): void {
    const since = this.applies(COMMON_RULES.retryAge) ? write.startedAt : ++this.now;
    this.#resume(
      this.#call({ write, node: this.pick(this.#coordinators), since }, ++write.attempts),
    );
  }

  /** A client waits only for its latest attempt, and that response may be lost. */
  *#call(attempt: Attempt, number: number): Task {
    const { write } = attempt;
    const hasSucceeded = yield* this.coordinate(attempt);
    if (hasSucceeded && number === write.attempts && this.rng.below(4) > 0)
      write.ackedAt = this.now;
  }

  #resume(task: Task | undefined): void {
    if (task === undefined) return;
    for (let left = this.pick(this.#bursts); left > 0; left--) {
      this.now++;
      if (task.next().done === true) return;
    }
    this.#stalled.push(task);
  }

  #dropOldest(history: History): void {
    history.horizon = history.entries.shift()?.at ?? history.horizon;
  }
}

function isPending({ ackedAt }: Write): boolean {
  return ackedAt === Infinity;
}

function* deliver(handle: (node: Node) => unknown, node: Node): Task {
  yield;
  handle(node);
}
