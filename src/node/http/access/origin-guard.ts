import type { IncomingHttpHeaders } from "node:http";
import type { Config } from "../../../core/config/config.ts";
import { KvError } from "../../../core/errors.ts";
import { hostNameOf, isPublicName, relationOf } from "../../../core/access/origins.ts";
import type { Cors } from "./cors.ts";
import type { RequestHead } from "../request/request-head.ts";

/**
 * The supplied nginx.conf and haproxy.cfg set this to the scheme of their client's request, followed by its `Connection`
 * header. A page that sets it itself gains nothing.
 */
const PROXY_HEADER = "quorate-proxy";
/** Headers that only proxies add. */
const BY_PROXIES = [PROXY_HEADER, "forwarded", "via", "x-forwarded-for", "x-real-ip"];

export type OriginGuardOptions = Pick<Config, "publicNames"> &
  Partial<Pick<Config, "proxiedCertificates">>;

interface OriginGuardModules {
  readonly cors: Cors;
  readonly hasUsers: () => boolean;
  readonly acceptsPlaintext: boolean;
  /** Whether the host is in a member's peer address. */
  readonly isMember: (host: string) => boolean;
}

/**
 * Protects against cross-site request forgery and DNS rebinding: a web page can reach any node that its visitor can.
 * Clients other than browsers are not affected, whatever host name they use.
 */
export class OriginGuard {
  readonly #publicNames: ReadonlySet<string>;
  readonly #proxyActsAsUser: boolean;
  readonly #modules: OriginGuardModules;

  constructor(opts: OriginGuardOptions, modules: OriginGuardModules) {
    this.#publicNames = new Set(opts.publicNames);
    this.#proxyActsAsUser = opts.proxiedCertificates === "accept";
    this.#modules = modules;
  }

  /** @throws KvError `forbidden` */
  check(request: RequestHead): void {
    const { method, headers } = request;
    const { origin, "sec-fetch-site": site } = headers;
    if (origin === undefined && site === undefined && !looksLikeBrowser(headers)) return;
    const { acceptsPlaintext, cors, hasUsers } = this.#modules;
    if (cors.isListedOrigin(request)) return;
    const isProxied = cameThroughProxy(request);
    // A browser sends a cross-origin POST without a preflight. PUT and DELETE need one, which a proxy may have allowed.
    if (method === "POST" || (isWrite(method) && !isProxied)) checkOrigin(request);
    const isExposed = isProxied ? isKeepAliveAtPlainProxy(headers) : acceptsPlaintext;
    if (!isExposed) return;
    if (!hasUsers()) this.#checkDnsRebinding(request, "require authentication with --users");
    // A rebound page has no token, but it would act as the user of the proxy's certificate.
    else if (isProxied && this.#proxyActsAsUser && headers.authorization === undefined)
      this.#checkDnsRebinding(request, "send a token");
  }

  /**
   * Blocks DNS rebinding, where the owner of a domain serves a page and then points the domain at this node, so that
   * the browser sees one origin. Such requests have no `Sec-Fetch-…` headers, which browsers send only over HTTPS and
   * to localhost.
   */
  #checkDnsRebinding({ headers }: RequestHead, alternative: string): void {
    if (headers["sec-fetch-mode"] !== undefined) return;
    const name = hostNameOf(headers.host ?? "");
    // Only a name that a third party could own can be rebound; an IP address, for example, cannot.
    if (name === undefined || !isPublicName(name)) return;
    // The operator has vouched for these names, in `--public-names` or as a member's address.
    if (this.#publicNames.has(name) || this.#modules.isMember(name)) return;
    throw new KvError(
      "forbidden",
      `a browser used the unknown host name '${name}', which could be DNS rebinding: add it to the nodes' --public-names, or ${alternative}`,
    );
  }
}

/** @throws KvError `forbidden` when a browser sends a write for a page of another origin */
function checkOrigin(request: RequestHead): void {
  if (isSameOrigin(request)) return;
  const { origin } = request.headers;
  throw new KvError(
    "forbidden",
    `the request comes from a page of another origin, '${(origin ?? "unknown").slice(0, 80)}', which is not listed in --cors-origins`,
  );
}

function isSameOrigin({ method, headers }: RequestHead): boolean {
  const { origin, host = "", "sec-fetch-site": site } = headers;
  // Sec-Fetch-Site is reliable even behind a proxy that rewrites Host. `none`: the user, not a page, made the request.
  if (site !== undefined) return site === "same-origin" || site === "none";
  // Browsers send Origin with every cross-origin write.
  if (origin === undefined) return true;
  const relation = relationOf(origin, host);
  if (relation !== "unknown") return relation === "same";
  // The names match but Host has no port, which a proxy may have stripped. That is accepted only for requests that a
  // page of another origin could not send without a preflight: all but a POST that is not JSON.
  return method !== "POST" || isJson(headers["content-type"]);
}

/**
 * A proxy is responsible for its own origin checks: it may have a public name, handle CORS itself or rewrite Host. A
 * page cannot pose as a proxy, because browsers always send `Connection: keep-alive` and proxies do not forward it.
 */
function cameThroughProxy(request: RequestHead): boolean {
  return !isKeepAlive(request.headers) && looksProxied(request);
}

/** Any client can fake these signs. */
export function looksProxied({ headers, httpVersion }: RequestHead): boolean {
  return httpVersion === "1.0" || headers["kv-request-id"] !== undefined || hasProxyHeader(headers);
}

/** Unlike `looksProxied`, this is false for a direct client that sends its own request id. */
export function hasProxyHeader(headers: IncomingHttpHeaders): boolean {
  return BY_PROXIES.some((name) => headers[name] !== undefined);
}

/** The request reached a supplied proxy as a browser's would under DNS rebinding. */
function isKeepAliveAtPlainProxy(headers: IncomingHttpHeaders): boolean {
  return /^http .*keep-alive/i.test(String(headers[PROXY_HEADER]));
}

/**
 * Over plain HTTP, a browser's read may have neither Origin nor Sec-Fetch-Site, which leaves these two signs. Both are
 * required, because some other clients send one of them.
 */
function looksLikeBrowser(headers: IncomingHttpHeaders): boolean {
  return (
    headers["accept-language"] !== undefined &&
    (isKeepAlive(headers) || isKeepAliveAtPlainProxy(headers))
  );
}

function isKeepAlive({ connection }: IncomingHttpHeaders): boolean {
  return connection?.toLowerCase().includes("keep-alive") === true;
}

function isWrite(method: string | undefined): boolean {
  return method !== "GET" && method !== "HEAD";
}

function isJson(type = ""): boolean {
  return /^application\/json\s*(;|$)/i.test(type);
}
