import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { expect } from "vitest";
import { OpenApiDocument } from "../../unit/node/http/openapi-document.ts";

interface Result {
  readonly data: unknown;
  readonly error: unknown;
  readonly response: Response | undefined;
}

/** The generated functions, by operation id. */
export type Sdk = Readonly<Record<string, (options: object) => Promise<Result>>>;

export interface Checked<T> {
  readonly data: T;
  readonly status: number;
  readonly headers: Headers;
}

const POLL_MS = 250;
const POLLS_MAX = 200;

export const API = new OpenApiDocument();

/** @param folder the generator's output */
export async function loadSdk(folder: string): Promise<Sdk> {
  const outfile = join(folder, "sdk.mjs");
  await build({ entryPoints: [join(folder, "sdk.gen.ts")], outfile, bundle: true, format: "esm" });
  return (await import(pathToFileURL(outfile).href)) as Sdk;
}

/** Fails the test without ending it, so that one run shows all violations, and a retry hides none. */
export function expectNone(what: string, violations: readonly string[]): void {
  expect.soft(violations.join("\n"), what).toBe("");
}

/** Calls one node through the generated client, and validates each response against the document. */
export class GeneratedClient {
  readonly #sdk: Sdk;
  readonly #settings: object;

  constructor(sdk: Sdk, baseUrl: string, auth?: string) {
    this.#sdk = sdk;
    this.#settings = { baseUrl, auth };
  }

  /** A call that must succeed. */
  async ok<T = unknown>(id: string, options: object = {}): Promise<Checked<T>> {
    const result = await this.call<T>(id, options);
    if (result.status < 300) return result;
    throw new Error(`${id} got ${result.status}: ${JSON.stringify(result.data)}`);
  }

  /** Repeats a call that needs the cluster to settle first. */
  async untilOk<T = unknown>(id: string, options: object = {}): Promise<Checked<T>> {
    for (let polls = 1; polls < POLLS_MAX; polls += 1) {
      const result = await this.ok<T>(id, options).catch(() => sleep(POLL_MS, undefined));
      if (result !== undefined) return result;
    }
    return this.ok(id, options);
  }

  /** `data` is the problem document if the call has failed. */
  async call<T = unknown>(id: string, options: object = {}): Promise<Checked<T>> {
    const operation = API.operations.find((one) => one.id === id);
    const send = this.#sdk[id];
    if (operation === undefined || send === undefined) throw new Error(`no operation ${id}`);
    let body = "";
    const recording = async (request: Request): Promise<Response> => {
      const response = await fetch(request);
      body = await response.clone().text();
      return response;
    };
    const { data, error, response } = await send({
      ...this.#settings,
      fetch: recording,
      ...options,
    });
    if (response === undefined) throw new Error(`${id} got no response`, { cause: error });
    const { status, headers } = response;
    const raw = { status, headers: Object.fromEntries(headers), body };
    expectNone(`${id} ${status}`, API.violations(operation, raw));
    return { data: (data ?? error) as T, status, headers };
  }
}
