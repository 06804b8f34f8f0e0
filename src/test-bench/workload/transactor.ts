import type { TransactionOperation } from "../checker/history.ts";
import type { Connection } from "./driver.ts";
import type { Committed, PlannedStep, Seen, Transactional } from "./transactional.ts";
import { ClientProcess, type ClientModules, type ClientOptions } from "./client-process.ts";

/** Retries test the write id, and leave fewer unknown outcomes, which weaken the checker. */
const ATTEMPTS_MAX = 3;

/** One client of keys that transactions use. Its writes return whether their outcome is a commit or a rejection. */
export class Transactor {
  readonly #recorder: ClientModules["recorder"];
  readonly #process: ClientProcess;

  constructor(options: ClientOptions, modules: ClientModules) {
    this.#recorder = modules.recorder;
    this.#process = new ClientProcess(options, modules);
  }

  async get(key: string): Promise<Seen | undefined> {
    const { timed, result } = await this.#process.attempt((it) => transactionalOf(it).get(key));
    this.#recorder.add({ ...timed, kind: "single-read", key, steps: [{ key, read: result }] });
    return result;
  }

  async getAtomically(
    keys: readonly string[],
    invariant: Pick<TransactionOperation, "total" | "paired"> = {},
  ): Promise<readonly Seen[] | undefined> {
    const { timed, result } = await this.#process.attempt((it) =>
      transactionalOf(it).getAtomically(keys),
    );
    const steps = keys.map((key, i) => ({ key, read: result?.[i] }));
    this.#recorder.add({ ...timed, ...invariant, kind: "atomic-read", key: keys[0] ?? "", steps });
    return result;
  }

  async write(step: Parameters<Transactional["write"]>[0]): Promise<boolean> {
    const writeId = this.#process.newName();
    const about = { kind: "single-write", writeId } as const;
    return isDecided(await this.#attempt(about, [step], (it) => it.write(step, writeId)));
  }

  /** After an unknown outcome, it retries with the same write id through a random node. */
  async commit(steps: readonly PlannedStep[]): Promise<boolean> {
    const writeId = this.#process.newName();
    for (let attempt = 1; ; attempt++) {
      const operation = await this.#attempt({ kind: "transaction", writeId }, steps, (it) =>
        it.commit(steps, { writeId, isRetry: attempt > 1 }),
      );
      if (isDecided(operation)) return true;
      const isInDoubt = operation.outcome === "unknown" || attempt > 1;
      if (!isInDoubt || attempt === ATTEMPTS_MAX) return false;
    }
  }

  async #attempt(
    about: Pick<TransactionOperation, "kind" | "writeId">,
    planned: readonly PlannedStep[],
    send: (store: Transactional) => Promise<Committed>,
  ): Promise<TransactionOperation> {
    for (const { key, write } of planned) if (write) this.#recorder.written.add(key);
    const { timed, result, failure } = await this.#process.attempt((it) =>
      send(transactionalOf(it)),
    );
    const steps = planned.map(({ key, expect, write }) => ({
      key,
      check: typeof expect === "object" ? expect.timestamp : expect,
      write: write?.kind === "increment" ? { ...write, result: result?.result } : write,
    }));
    const outcome = { timestamp: result?.timestamp, failedIndex: failure?.failedIndex };
    const operation = { ...timed, ...about, ...outcome, key: steps[0]?.key ?? "", steps };
    this.#recorder.add(operation);
    return operation;
  }
}

function isDecided({ outcome, failedIndex }: TransactionOperation): boolean {
  return outcome === "ok" || failedIndex !== undefined;
}

function transactionalOf({ transactional }: Connection): Transactional {
  if (transactional === undefined) throw new Error("this workload needs a Quorate cluster");
  return transactional;
}
