import type { Pool } from "undici";
import type {
  Acknowledged,
  Application,
  Conditions,
  Found,
  KeyName,
  Version,
  Write,
} from "../steady/application.ts";

/** The response timeout. Any user would consider a slower request failed. */
const RESPONSE_MS_MAX = 10_000;

/**
 * Matches the problem document of a write with an unknown outcome, which must be retried with the
 * same id.
 */
const RETRY = /^(?=.*"retry":"same-write-id").*"writeId":"([^"]+)"/;
const CODE = /"code":"([a-z-]+)"/;

type Headers = Readonly<Record<string, string>>;

interface ProxyResponse {
  readonly statusCode: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly body: Buffer;
}

/** Speaks plain HTTP to a proxy, which chooses the node. */
export class ProxiedApplication implements Application {
  readonly #pool: Pool;
  readonly #headers: Headers;

  constructor(pool: Pool, headers: Headers) {
    this.#pool = pool;
    this.#headers = headers;
  }

  async get(key: KeyName): Promise<Found> {
    const response = await this.#send("GET", key);
    if (response.statusCode === 404) return { values: [] };
    if (response.statusCode !== 200) throw failureOf(response);
    return { ...versionOf(response), values: [{ body: response.body }] };
  }

  async put(key: KeyName, { conditions, body }: Write): Promise<Acknowledged> {
    const headers = headersOf(conditions);
    let response = await this.#send("PUT", key, { headers, body });
    const writeId = RETRY.exec(response.body.toString())?.[1];
    if (writeId !== undefined) {
      const again = { ...headers, "kv-write-id": writeId, "kv-attempt": "2" };
      response = await this.#send("PUT", key, { headers: again, body });
    }
    if (response.statusCode !== 204) throw failureOf(response);
    return { ...versionOf(response), attempts: writeId === undefined ? 1 : 2 };
  }

  async #send(
    method: "GET" | "PUT",
    { bucket, name }: KeyName,
    write?: { readonly headers: Headers; readonly body: Uint8Array },
  ): Promise<ProxyResponse> {
    const { statusCode, headers, body } = await this.#pool.request({
      method,
      path: `/v1/kv/${bucket}/${name}`,
      headers: { ...this.#headers, ...write?.headers },
      body: write?.body ?? null,
      signal: AbortSignal.timeout(RESPONSE_MS_MAX),
    });
    return { statusCode, headers, body: Buffer.from(await body.arrayBuffer()) };
  }
}

function headersOf({ ifAbsent, ifMatch, context }: Conditions): Headers {
  return {
    ...(ifAbsent && { "if-none-match": "*" }),
    ...(ifMatch !== undefined && { "if-match": ifMatch }),
    ...(context !== undefined && { "kv-context": context }),
  };
}

function versionOf({ headers }: ProxyResponse): Version {
  const text = (name: string): string | undefined => {
    const value = headers[name];
    return typeof value === "string" ? value : undefined;
  };
  return { etag: text("etag"), context: text("kv-context") };
}

function failureOf({ statusCode, body }: ProxyResponse): Error {
  return new Error(`${statusCode} ${CODE.exec(body.toString())?.[1] ?? ""}`);
}
