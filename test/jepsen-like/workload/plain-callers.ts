import { setTimeout as sleep } from "node:timers/promises";

const NEW_CALLER_EVERY_MS = 50;
/** As `curl --max-time 2 --retry 6`. Together with the interval, these limit the callers in flight. */
const GIVE_UP_MS = 2_000;
const ATTEMPTS_MAX = 7;
const RETRY_PAUSE_MS = 100;
const READERS = 8;

export interface PlainCallerResult {
  /** Keys whose PUT and then DELETE were acknowledged. */
  readonly deleted: number;
  /** Those whose PUT was retried after the caller had given up on an attempt. */
  readonly abandoned: number;
  readonly wrong: readonly string[];
}

/** How each attempt of a request ended. */
type Attempts = readonly (number | "timeout" | "connection error")[];

/**
 * Services with a stock HTTP library, which sends no write id. Each caller puts a key of its own and then deletes it,
 * and retries a failed or slow request at the next URL. A key that exists in the end was revived by an abandoned PUT.
 */
export class PlainCallers {
  readonly #urls: readonly string[];
  readonly #bucket: string;
  readonly #timer: NodeJS.Timeout;
  readonly #running = new Set<Promise<void>>();
  /** The attempts of the PUT, by caller. */
  readonly #deleted = new Map<number, Attempts>();

  constructor(urls: readonly string[], bucket: string) {
    this.#urls = urls;
    this.#bucket = bucket;
    let callers = 0;
    this.#timer = setInterval(() => {
      const call = this.#putAndDelete(callers++).finally(() => this.#running.delete(call));
      this.#running.add(call);
    }, NEW_CALLER_EVERY_MS);
  }

  /** Waits for the callers in flight. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#running);
  }

  /** Reads every deleted key. The cluster must have recovered. */
  async check(): Promise<PlainCallerResult> {
    const wrong: string[] = [];
    const queue = this.#deleted.entries();
    const read = async (): Promise<void> => {
      for (const [caller, put] of queue) {
        const status = (await this.#request("GET", caller, caller)).at(-1);
        if (status === 404) continue;
        wrong.push(
          `GET of ${keyOf(caller)} ended with ${status} after its acknowledged DELETE. Its PUT's attempts: ${put.join(", ")}.`,
        );
      }
    };
    await Promise.all(Array.from({ length: READERS }, read));
    const abandoned = [...this.#deleted.values()].filter((put) => put.includes("timeout")).length;
    return { deleted: this.#deleted.size, abandoned, wrong };
  }

  async #putAndDelete(caller: number): Promise<void> {
    const put = await this.#request("PUT", caller, caller);
    if (!isAcknowledged(put)) return;
    // It stays with the URL that worked. An abandoned DELETE could hide a revived key.
    const deletion = await this.#request("DELETE", caller, caller + put.length - 1);
    if (isAcknowledged(deletion)) this.#deleted.set(caller, put);
  }

  async #request(method: string, caller: number, firstUrl: number): Promise<Attempts> {
    const attempts: Attempts[number][] = [];
    while (attempts.length < ATTEMPTS_MAX) {
      const url = this.#urls[(firstUrl + attempts.length) % this.#urls.length];
      const signal = AbortSignal.timeout(GIVE_UP_MS);
      const request = { method, signal, body: method === "PUT" ? "logged-in" : null };
      try {
        const response = await fetch(`${url}/v1/kv/${this.#bucket}/${keyOf(caller)}`, request);
        await response.arrayBuffer();
        attempts.push(response.status);
        if (response.status < 500) break;
      } catch {
        attempts.push(signal.aborted ? "timeout" : "connection error");
      }
      await sleep(RETRY_PAUSE_MS);
    }
    return attempts;
  }
}

function keyOf(caller: number): string {
  return `session-${caller}`;
}

function isAcknowledged(attempts: Attempts): boolean {
  const status = attempts.at(-1);
  return typeof status === "number" && status < 300;
}
