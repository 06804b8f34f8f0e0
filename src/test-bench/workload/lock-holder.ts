import { LEASE_LOST, LOCK_HELD, NOT_HOLDER } from "../checker/collection-operation.ts";
import { OperationError } from "./versioned.ts";
import {
  ClientProcess,
  invalidResult,
  type ClientModules,
  type ClientOptions,
} from "./client-process.ts";

/** Long enough for stores that count leases in seconds, and short enough for some to expire during a run. */
const LEASE_MS = 4_000;
const NS_PER_MS = 1_000_000;

export interface Lease {
  readonly key: string;
  readonly owner: string;
  readonly token: number;
}

/** One client of locks. It never renews a lease. */
export class LockHolder {
  readonly #recorder: ClientModules["recorder"];
  readonly #process: ClientProcess;

  constructor(options: ClientOptions, modules: ClientModules) {
    this.#recorder = modules.recorder;
    this.#process = new ClientProcess(options, modules);
  }

  async acquire(key: string): Promise<Lease | "held" | "failed"> {
    const owner = this.#process.newName();
    const { timed, result: token } = await this.#process.attempt(async (connection) => {
      const grant = (await connection.acquire?.(key, owner, LEASE_MS)) ?? undefined;
      if (grant === undefined) throw refusal(LOCK_HELD, "the lock has another holder");
      if (Number.isSafeInteger(grant.token)) return grant.token;
      throw invalidResult("acquire", "{ token: integer } or undefined", grant);
    });
    const ttl = LEASE_MS * NS_PER_MS;
    this.#recorder.add({ ...timed, kind: "acquire", key, value: owner, token, ttl });
    if (token !== undefined) return { key, owner, token };
    return timed.error === LOCK_HELD ? "held" : "failed";
  }

  /** @returns whether the store confirmed the release */
  release(lease: Lease): Promise<boolean> {
    return this.#release(lease, LEASE_LOST);
  }

  /** Repeats a confirmed release, which must not free the lock of a later holder. */
  async releaseAgain(lease: Lease): Promise<void> {
    await this.#release(lease, NOT_HOLDER);
  }

  async #release({ key, owner, token }: Lease, code: string): Promise<boolean> {
    const { timed } = await this.#process.attempt(async (connection) => {
      const isReleased = await connection.release?.(key, owner, token);
      if (isReleased === false) throw refusal(code, "the lease had already ended");
    });
    this.#recorder.add({ ...timed, kind: "release", key, value: owner, token });
    return timed.outcome === "ok";
  }
}

function refusal(code: string, message: string): OperationError {
  return new OperationError(message, { code, outcome: "not-applied" });
}
