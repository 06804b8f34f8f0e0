import type { IncomingHttpHeaders } from "node:http";

/** Request headers in the form that node:http provides. */
export interface KnownHeaders {
  readonly headers: IncomingHttpHeaders;
  /** Names as they were sent, each followed by its value. */
  readonly rawHeaders: string[];
  /** The Content-Length, or 0 if there is none. */
  readonly bodyBytes: number;
}

/** A header block in the strict syntax that all HTTP servers parse identically. */
const PLAIN = /^(?:[A-Za-z0-9-]+: [\x21-\x7e](?:[\x20-\x7e]*[\x21-\x7e])?\r\n)+\r\n$/;
/** Headers that affect message framing or connection handling, and are therefore left to node:http. */
const FOR_NODE_HTTP = new Set([
  "expect",
  "keep-alive",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
]);
const LENGTH = /^(?:0|[1-9]\d{0,8})$/;

/**
 * @param text from the first header up to and including the empty line
 * @returns undefined if node:http must handle the request
 */
export function knownHeaders(text: string): KnownHeaders | undefined {
  if (!PLAIN.test(text)) return undefined;
  const headers = new Map<string, string>();
  const rawHeaders: string[] = [];
  const lines = text.slice(0, -4).split("\r\n");
  for (const line of lines) {
    const colon = line.indexOf(":");
    const name = line.slice(0, colon);
    const value = line.slice(colon + 2);
    headers.set(name.toLowerCase(), value);
    rawHeaders.push(name, value);
  }
  // A header is repeated. node:http knows which headers may be, and how to join their values.
  if (headers.size < lines.length) return undefined;
  if ([...headers.keys()].some((name) => FOR_NODE_HTTP.has(name))) return undefined;
  if (!keepsConnection(headers)) return undefined;
  const length = headers.get("content-length");
  if (length !== undefined && !LENGTH.test(length)) return undefined;
  return {
    headers: Object.fromEntries(headers),
    rawHeaders,
    bodyBytes: length === undefined ? 0 : Number(length),
  };
}

/**
 * Java's HttpClient offers an upgrade to HTTP/2 with every request. Ignoring the offer here keeps its connection open,
 * which is not safe with node:http.
 */
function keepsConnection(headers: ReadonlyMap<string, string>): boolean {
  const connection = headers.get("connection")?.toLowerCase() ?? "keep-alive";
  const upgrade = headers.get("upgrade");
  if (upgrade === undefined) return connection === "keep-alive";
  return upgrade === "h2c" && connection === "upgrade, http2-settings";
}
