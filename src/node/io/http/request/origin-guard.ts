import type { IncomingHttpHeaders } from "node:http";
import type { Config } from "../../../../core/config/config.ts";
import { KvError } from "../../../../core/errors.ts";
import { hostNameOf, isPublicName, relationOf } from "../../../../core/access/origins.ts";
import type { Cors } from "../response/cors.ts";
import type { RequestHead } from "./request-head.ts";

/** What proxies add to a request, nginx.conf and haproxy.cfg of this project among them. */
const BY_PROXIES = ["forwarded", "kv-request-id", "via", "x-forwarded-for", "x-real-ip"];

interface PagesModules {
  readonly cors: Cors;
  /** Anybody may do anything who reaches the node, over HTTP without TLS. */
  readonly isOpen: boolean;
  /** The host is one by which members reach each other. */
  readonly isMember: (host: string) => boolean;
}

/**
 * Keeps pages out that a browser shows its user: they reach whatever the user reaches, and the user does not know.
 * Programs that are no browser are not concerned, whatever name they use for the node.
 */
export class OriginGuard {
  readonly #publicNames: ReadonlySet<string>;
  readonly #modules: PagesModules;

  constructor({ publicNames }: Pick<Config, "publicNames">, modules: PagesModules) {
    this.#publicNames = new Set(publicNames);
    this.#modules = modules;
  }

  /** @throws KvError `forbidden` */
  check(request: RequestHead): void {
    const { method, headers } = request;
    const { origin, "sec-fetch-site": site } = headers;
    if (origin === undefined && site === undefined && !isBare(headers)) return;
    const { cors, isOpen } = this.#modules;
    if (cors.names(request)) return;
    const isProxied = cameThroughProxy(request);
    // A browser sends a POST for any page. Before a PUT or DELETE it asks, and a proxy may have answered.
    if (method === "POST" || (isWrite(method) && !isProxied)) checkOrigin(request);
    if (isOpen && !isProxied) this.#checkName(request);
  }

  /**
   * The owner of a name can first serve a page under it and then let it lead to this node. To the browser they are one
   * origin. It tells of the page only by what it leaves out: `Sec-Fetch-…` headers are for HTTPS and this machine.
   */
  #checkName({ headers }: RequestHead): void {
    if (headers["sec-fetch-mode"] !== undefined) return;
    const name = hostNameOf(headers.host ?? "");
    if (name === undefined || !isPublicName(name)) return;
    if (this.#publicNames.has(name) || this.#modules.isMember(name)) return;
    throw new KvError(
      "forbidden",
      `a browser used the unknown host name '${name}', which could be DNS rebinding: add it to --public-names, or require authentication with --users`,
    );
  }
}

/** @throws KvError `forbidden` when a browser sends a write for a page of another origin */
function checkOrigin({ method, headers }: RequestHead): void {
  const { origin, host = "", "sec-fetch-site": site } = headers;
  // The browser knows best, also behind a proxy that changes the host.
  if (site === "same-origin" || site === "none") return;
  if (site === undefined) {
    if (origin === undefined) return;
    const relation = relationOf(origin, host);
    if (relation === "same") return;
    // Before it sends JSON to another origin a browser asks, as before a PUT.
    if (relation === "unknown" && (method !== "POST" || isJson(headers["content-type"]))) return;
  }
  throw new KvError(
    "forbidden",
    `the request comes from a page of another origin, '${(origin ?? "unknown").slice(0, 80)}', which is not listed in --cors-origins`,
  );
}

/**
 * What is sent to a proxy is its business: it may have a public name, answer browsers itself or change the host.
 * A browser asks its server to keep the connection. No proxy passes that on, and no page can leave it out.
 */
function cameThroughProxy({ headers, httpVersion }: RequestHead): boolean {
  if (isKept(headers)) return false;
  return httpVersion === "1.0" || BY_PROXIES.some((name) => headers[name] !== undefined);
}

/** All that tells a browser when it reads under a name over plain HTTP. Some programs send one of both. */
function isBare(headers: IncomingHttpHeaders): boolean {
  return headers["accept-language"] !== undefined && isKept(headers);
}

function isKept({ connection }: IncomingHttpHeaders): boolean {
  return connection?.toLowerCase().includes("keep-alive") === true;
}

function isWrite(method: string | undefined): boolean {
  return method !== "GET" && method !== "HEAD";
}

function isJson(type = ""): boolean {
  return /^application\/json\s*(;|$)/i.test(type);
}
