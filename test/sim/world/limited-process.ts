import { LoadShedder } from "../../../src/node/http/overload/load-shedder.ts";
import type { BaseModules } from "../../../src/ports/base-modules.ts";
import { sleep, type Clock, type Instant } from "../../../src/ports/clock.ts";
import type { Operations } from "../../../src/ports/operations.ts";

/** The CPU time of one request. */
export const SERVICE_MS = 12;
/** One request stands for this many, so that a few hundred of them exceed the production limits. */
const WEIGHT = 8;
const TIMEOUT_MS_MAX = 2_000;
const REQUESTER = {
  user: undefined,
  isAbandoned: false,
};

type KeyOperations = Pick<Operations, "read" | "write">;

/** A process with one slow core behind the real `LoadShedder`. It stands in for the HTTP routes. */
export class LimitedProcess implements KeyOperations {
  readonly #operations: KeyOperations;
  readonly #clock: Clock;
  readonly #shedder: LoadShedder;
  readonly #onRefused: (kind: string) => void;
  #busyUntil: Instant = 0;

  constructor(
    operations: KeyOperations,
    { clock, telemetry }: BaseModules,
    onRefused: (kind: string) => void,
  ) {
    this.#operations = operations;
    this.#clock = clock;
    this.#onRefused = onRefused;
    const cpuDemand = (): number => (clock.now() < this.#busyUntil + SERVICE_MS ? 1 : 0);
    const modules = { clock, telemetry, cpuDemand };
    this.#shedder = new LoadShedder(
      {
        loadShedding: "on",
        operationsMax: 4_096,
        requestTimeoutMs: TIMEOUT_MS_MAX,
        requestTimeoutMaxMs: TIMEOUT_MS_MAX,
      },
      modules,
    );
  }

  readonly read: Operations["read"] = (request) =>
    this.#run("read", request, (timeoutMs) => this.#operations.read({ ...request, timeoutMs }));

  readonly write: Operations["write"] = (request) =>
    this.#run("write", request, (timeoutMs) => this.#operations.write({ ...request, timeoutMs }));

  #run<T>(
    kind: "read" | "write",
    { attempt = 1, timeoutMs }: { attempt?: number; timeoutMs?: number | undefined },
    perform: (timeoutMs: number) => Promise<T>,
  ): Promise<T> {
    return this.#shedder.run(REQUESTER, {
      kind,
      keys: WEIGHT,
      timeoutMs,
      isRetry: attempt > 1,
      onRefused: () => this.#onRefused(kind),
      start: async (leftMs = TIMEOUT_MS_MAX) => {
        const now = this.#clock.now();
        // A request that times out has still used the core, so a node that admits everything collapses.
        this.#busyUntil = Math.max(now, this.#busyUntil) + SERVICE_MS;
        await sleep(this.#clock, Math.min(leftMs, this.#busyUntil - now));
        return perform(Math.max(Number.MIN_VALUE, now + leftMs - this.#clock.now()));
      },
    });
  }
}
