import type { Config } from "../../../core/config/config.ts";
import type { RequestHead } from "../request/request-head.ts";

/** The response headers that scripts may read, in addition to the CORS-safelisted ones. */
const EXPOSED = [
  "Allow, Content-Encoding, Date, ETag, Idempotent-Replayed, Retry-After, Server-Timing, traceparent",
  "KV-Context, KV-Deleted, KV-Expires-At, KV-Quorum, KV-Request-Id, KV-Session, KV-Version, KV-Write-Id",
  "KV-Batch-Concurrency, KV-Default-TTL, KV-Fencing-Token, KV-Lease, KV-Removed, KV-Waited-Ms, Quorate-Peers",
].join(", ");
/** How long a browser may cache a preflight response. */
const PREFLIGHT_SECONDS = 600;

/** Allows cross-origin requests from the origins in --cors-origins (https://fetch.spec.whatwg.org). */
export class Cors {
  readonly #origins: ReadonlySet<string>;

  constructor({ corsOrigins }: Pick<Config, "corsOrigins">) {
    this.#origins = new Set(corsOrigins);
  }

  isListedOrigin({ headers }: RequestHead): boolean {
    return headers.origin !== undefined && this.#origins.has(headers.origin);
  }

  /**
   * The CORS headers for any response to this request. Only listed origins are allowed, so they may also send
   * credentials, such as a client certificate or a proxy's login.
   */
  headersFor(request: RequestHead): readonly string[] {
    if (this.#origins.size === 0) return [];
    // Vary is needed even without an Origin, so that a cache does not reuse this response for a cross-origin request.
    if (!this.isListedOrigin(request)) return ["Vary", "Origin"];
    return Object.entries({
      Vary: "Origin",
      "Access-Control-Allow-Origin": String(request.headers.origin),
      "Access-Control-Allow-Credentials": "true",
      "Access-Control-Expose-Headers": EXPOSED,
    }).flat();
  }

  /** @returns the response headers if this is a preflight request from a listed origin, otherwise undefined */
  preflight(request: RequestHead, methods: readonly string[]): string[] | undefined {
    const { method, headers } = request;
    const isPreflight = headers["access-control-request-method"] !== undefined;
    if (method !== "OPTIONS" || !isPreflight || !this.isListedOrigin(request)) return undefined;
    const allowed = ["Access-Control-Allow-Methods", methods.join(", ")];
    allowed.push("Access-Control-Max-Age", String(PREFLIGHT_SECONDS));
    const requested = headers["access-control-request-headers"];
    // Allow every header: the node rejects unknown KV headers in the actual request, with a readable error.
    if (requested !== undefined) allowed.push("Access-Control-Allow-Headers", requested);
    return allowed;
  }
}
