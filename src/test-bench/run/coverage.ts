import type { AnyOperation } from "../checker/history.ts";
import { operationName, type OperationName } from "../report/operation-counts.ts";

/** More than there are hot keys, so that succeeding only on a new key is not enough. */
const SUCCESSES_MIN = 10;
const NEVER = -1;

/** Tracks the successes that a run needs in order to pass. A checker finds nothing wrong with a store that does nothing. */
export class Coverage {
  readonly #essential: readonly OperationName[];
  readonly #successes = new Map<OperationName, number>();
  /** What must work at the end of the run, and when its latest success was called. */
  readonly #latest = new Map<string, number>();

  constructor(essential: readonly OperationName[], nodes: readonly (string | undefined)[]) {
    this.#essential = essential;
    for (const name of essential) this.#successes.set(name, 0);
    for (const subject of [...essential, ...nodes.map(through)]) this.#latest.set(subject, NEVER);
  }

  add(operation: AnyOperation): void {
    const { kind, key, node, call, outcome } = operation;
    const name = operationName(operation);
    this.#successes.set(name, (this.#successes.get(name) ?? 0) + (outcome === "ok" ? 1 : 0));
    const subjects = [through(node)];
    if (this.#essential.includes(name)) subjects.push(name);
    // Locks cannot be read back. Acquiring each one again shows that its abandoned leases expire.
    if (kind === "acquire") subjects.push(`acquire of ${key}`);
    const at = outcome === "ok" ? call : NEVER;
    for (const it of subjects) this.#latest.set(it, Math.max(at, this.#latest.get(it) ?? at));
  }

  /** What has not been seen yet. The store must have served since the instant `since`, which `when` describes. */
  missing(since: number, when: string): readonly string[] {
    const rare = [...this.#successes].flatMap(([name, count]) => {
      if (count === 0) return `a successful ${name}`;
      const isEnough = count >= SUCCESSES_MIN || !this.#essential.includes(name);
      return isEnough ? [] : `${SUCCESSES_MIN} successes of ${name} (only ${count})`;
    });
    const stopped = [...this.#latest]
      .filter(([, call]) => call < since)
      // If no lock was acquired, naming each one adds nothing.
      .filter(([subject], _, all) => !all.some(([other]) => subject.startsWith(`${other} of `)))
      .map(([subject]) => `a successful ${subject}`)
      .filter((it) => !rare.includes(it));
    return [...rare, ...stopped.map((it) => `${it} ${when}`)];
  }
}

function through(node: string | undefined): string {
  return `request through ${node ?? "the proxy"}`;
}
