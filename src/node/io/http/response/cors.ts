import type { Config } from "../../../../core/config/config.ts";
import type { RequestHead } from "../request/request-head.ts";

/** What a page may read of an answer besides the headers that it may always read. */
const EXPOSED = [
  "Allow, Content-Encoding, Date, ETag, Retry-After, Server-Timing, traceparent",
  "KV-Context, KV-Deleted, KV-Expires-At, KV-Quorum, KV-Request-Id, KV-Session, KV-Write-Id",
].join(", ");
/** How long a browser need not ask again. */
const PREFLIGHT_SECONDS = 600;

/** Tells browsers which pages of other origins may use this node (CORS, https://fetch.spec.whatwg.org). */
export class Cors {
  readonly #origins: ReadonlySet<string>;

  constructor({ corsOrigins }: Pick<Config, "corsOrigins">) {
    this.#origins = new Set(corsOrigins);
  }

  names({ headers }: RequestHead): boolean {
    return headers.origin !== undefined && this.#origins.has(headers.origin);
  }

  /**
   * Headers for every answer to this request. Only named origins are told anything, so they may also send
   * credentials: a certificate, or what a proxy in front asks for.
   */
  headersFor(request: RequestHead): readonly string[] {
    if (this.#origins.size === 0) return [];
    // Also without an origin: a cache must not give this answer to a page.
    if (!this.names(request)) return ["Vary", "Origin"];
    return Object.entries({
      Vary: "Origin",
      "Access-Control-Allow-Origin": String(request.headers.origin),
      "Access-Control-Allow-Credentials": "true",
      "Access-Control-Expose-Headers": EXPOSED,
    }).flat();
  }

  /** @returns undefined unless the browser asks, for a page of a named origin, what that page may send. */
  preflight(request: RequestHead, methods: readonly string[]): string[] | undefined {
    const { method, headers } = request;
    const isAsked = headers["access-control-request-method"] !== undefined;
    if (method !== "OPTIONS" || !isAsked || !this.names(request)) return undefined;
    const allowed = ["Access-Control-Allow-Methods", methods.join(", ")];
    allowed.push("Access-Control-Max-Age", String(PREFLIGHT_SECONDS));
    const asked = headers["access-control-request-headers"];
    // The node itself refuses what it does not know, and says so.
    if (asked !== undefined) allowed.push("Access-Control-Allow-Headers", asked);
    return allowed;
  }
}
