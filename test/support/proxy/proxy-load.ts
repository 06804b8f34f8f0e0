import { randomUUID } from "node:crypto";
import { Agent } from "node:http";
import { KvClient, type BatchResult } from "../../../src/client/client.ts";
import { send, type RawResponse } from "../http/raw-http.ts";

const FIRST_VALUE = "first";
const SECOND_VALUE = "last";
const BATCH = 250;

export interface LoadOptions {
  readonly port: number;
  readonly clients: number;
}

/**
 * Load against one address, from clients with a keep-alive connection each. A client writes a key
 * twice, reads it and moves to the next key, until stopped. It never retries.
 */
export class ProxyLoad {
  /** Keys whose second write was acknowledged. */
  readonly keys: string[] = [];
  /** Requests that got no response, or not the one that a healthy cluster gives. */
  readonly failures: string[] = [];
  requests = 0;
  /** Keeps this load's keys distinct from those of other loads. */
  readonly #name = randomUUID();
  readonly #port: number;
  readonly #clients: readonly Promise<void>[];
  #stopped = false;
  #waiting: { readonly until: number; readonly resolve: () => void }[] = [];

  constructor({ port, clients }: LoadOptions) {
    this.#port = port;
    this.#clients = Array.from({ length: clients }, (_, client) => this.#run(client));
  }

  /** Resolves after `count` more requests have finished, successfully or not. */
  waitForRequests(count: number): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push({ until: this.requests + count, resolve });
    });
  }

  /** Resolves when the last request has finished. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#clients);
  }

  /** Keys that do not hold their second value, according to quorum reads through this node. */
  async keysWithWrongValue(url: string): Promise<readonly string[]> {
    await using client = new KvClient({ endpoints: [url] });
    const wrongKeys: string[] = [];
    for (let at = 0; at < this.keys.length; at += BATCH) {
      const keys = this.keys.slice(at, at + BATCH);
      const results = await client.batch(keys.map((key) => ({ op: "get", key, r: 2 })));
      wrongKeys.push(...keys.filter((_, index) => valueOf(results[index]) !== SECOND_VALUE));
    }
    return wrongKeys;
  }

  async #run(client: number): Promise<void> {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    for (let nth = 0; !this.#stopped; nth += 1) {
      const key = `${this.#name}-${client}-${nth}`;
      await this.#write(key, FIRST_VALUE, agent);
      if (await this.#write(key, SECOND_VALUE, agent)) this.keys.push(key);
      await this.#request({ port: this.#port, target: targetOf(key), agent }, SECOND_VALUE);
    }
    agent.destroy();
  }

  #write(key: string, body: string, agent: Agent): Promise<boolean> {
    const method = "PUT";
    return this.#request({ port: this.#port, method, target: targetOf(key), body, agent }, "");
  }

  /** @returns whether the response was the expected one. */
  async #request(request: Parameters<typeof send>[0], expected: string): Promise<boolean> {
    const response = await send(request).catch((error: unknown) => String(error));
    const isExpected =
      typeof response !== "string" && response.status < 300 && response.body === expected;
    const { method = "GET", target } = request;
    if (!isExpected) this.failures.push(`${method} ${target}: ${describeResponse(response)}`);
    this.requests += 1;
    for (const { until, resolve } of this.#waiting) if (this.requests >= until) resolve();
    this.#waiting = this.#waiting.filter(({ until }) => this.requests < until);
    return isExpected;
  }
}

const targetOf = (key: string): string => `/v1/kv/default/${key}`;

const describeResponse = (response: RawResponse | string): string =>
  typeof response === "string" ? response : `${response.status} ${response.body}`;

const valueOf = (result: BatchResult | undefined): string =>
  result?.kind === "value" ? Buffer.from(result.value).toString() : "";
