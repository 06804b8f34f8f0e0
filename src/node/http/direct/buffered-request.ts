import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { EMPTY_BYTES, latin1Text } from "../../../core/encoding/bytes.ts";
import { UNCOUNTED_BYTES_MAX } from "../request/client-bytes.ts";
import type { RequestHead } from "../request/request-head.ts";
import { WRITE_METHODS } from "../../../core/key-operations.ts";

// The parser of the fast path (`direct-connection.ts`). It accepts only a strict subset of HTTP/1.1 that every server
// reads in the same way, and leaves everything else to node:http.

/** A header block in the strict syntax that all HTTP servers parse identically. */
const STRICT_HEADERS = /^(?:[A-Za-z0-9-]+: [\x21-\x7e][\x20-\x7e]*\r\n)+\r\n$/;
/** Headers that affect message framing or connection handling, and are therefore left to node:http. */
const FOR_NODE_HTTP = new Set([
  "expect",
  "keep-alive",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
]);
const CONTENT_LENGTH = /^(?:0|[1-9]\d{0,8})$/;

/** Limit on the request line and headers together. */
const HEAD_LENGTH_MAX = 4 * 1024;
/**
 * Matches requests for a key, a listing, a batch or a transaction. Excludes `wait`: a long poll must notice when its
 * client disconnects, and a paused socket hides that.
 */
const REQUEST_LINE = new RegExp(
  String.raw`^(GET|${WRITE_METHODS.join("|")}) (/v1/(?:batch|transaction(?:/read)?|kv(?:64)?/[\w.~%!$&'()*+,;=:@/-]+)(?:\?(?!(?:.*&)?wait\b)[\w.~%!$&'()*+,;=:@/?-]*)?) HTTP/1\.1$`,
);
const EMPTY_LINE = "\r\n\r\n";

interface Parts {
  readonly method: string;
  readonly url: string;
  readonly parsed: ParsedHeaders;
  /** The complete body. */
  readonly body: Uint8Array;
}

/** A request whose headers and body were received completely, with no further bytes after them. */
export class BufferedRequest implements RequestHead {
  readonly httpVersion = "1.1";
  readonly method: string;
  url: string;
  readonly headers: ParsedHeaders["headers"];
  readonly rawHeaders: string[];
  readonly socket: Socket;
  #body: Uint8Array;

  constructor(socket: Socket, { method, url, parsed, body }: Parts) {
    this.method = method;
    this.url = url;
    this.headers = parsed.headers;
    this.rawHeaders = parsed.rawHeaders;
    this.socket = socket;
    this.#body = body;
  }

  /** Returns the body and drops the reference to it, because an idle connection retains its latest request. */
  takeBody(): Uint8Array {
    const body = this.#body;
    this.#body = EMPTY_BYTES;
    return body;
  }
}

/** Parses the requests of one connection. Clients usually repeat the same headers, so the last parse is cached. */
export class RequestReader {
  readonly #socket: Socket;
  #headerText = "";
  #parsed: ParsedHeaders | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /**
   * @returns `incomplete` if only the rest of a short body is missing; undefined unless the bytes are exactly one
   * unambiguous request
   */
  read(bytes: Uint8Array): BufferedRequest | "incomplete" | undefined {
    const text = latin1Text(
      bytes.length > HEAD_LENGTH_MAX ? bytes.subarray(0, HEAD_LENGTH_MAX) : bytes,
    );
    const lineEnd = text.indexOf("\r\n");
    const emptyLineAt = text.indexOf(EMPTY_LINE, lineEnd);
    if (lineEnd < 0 || emptyLineAt < 0) return undefined;
    const headersEnd = emptyLineAt + EMPTY_LINE.length;
    const [, method, url] = REQUEST_LINE.exec(text.slice(0, lineEnd)) ?? [];
    if (method === undefined || url === undefined) return undefined;
    const parsed = this.#headersOf(text.slice(lineEnd + 2, headersEnd));
    if (parsed === undefined || !isSimpleBody(method, url, parsed.bodyBytes)) return undefined;
    const receivedBytes = bytes.length - headersEnd;
    if (receivedBytes < parsed.bodyBytes) return "incomplete";
    if (receivedBytes > parsed.bodyBytes) return undefined;
    return new BufferedRequest(this.#socket, {
      method,
      url,
      parsed,
      body: bytes.subarray(headersEnd),
    });
  }

  #headersOf(text: string): ParsedHeaders | undefined {
    if (text === this.#headerText) return this.#parsed;
    this.#headerText = text;
    this.#parsed = parseHeaders(text);
    return this.#parsed;
  }
}

/** False for a body that is missing, unexpected, or so large that it counts against the byte budget for clients. */
function isSimpleBody(method: string, url: string, bodyBytes: number): boolean {
  // A POST to a key is an increment, which has no body.
  const needsBody = method === "PUT" || (method === "POST" && !url.startsWith("/v1/kv"));
  return needsBody ? bodyBytes > 0 && bodyBytes <= UNCOUNTED_BYTES_MAX : bodyBytes === 0;
}

/** Request headers in the form that node:http provides. */
interface ParsedHeaders {
  readonly headers: IncomingHttpHeaders;
  /** Names as they were sent, each followed by its value. */
  readonly rawHeaders: string[];
  /** The Content-Length, or 0 if there is none. */
  readonly bodyBytes: number;
}

/**
 * @param text from the first header up to and including the empty line
 * @returns undefined if node:http must handle the request
 */
function parseHeaders(text: string): ParsedHeaders | undefined {
  if (!STRICT_HEADERS.test(text)) return undefined;
  const headers: Record<string, string> = {};
  const rawHeaders: string[] = [];
  // One line per iteration, up to the empty one. `STRICT_HEADERS` guarantees the form `name: value\r\n`.
  for (let at = 0, end: number; (end = text.indexOf("\r", at)) > at; at = end + 2) {
    const colon = text.indexOf(":", at);
    const name = text.slice(at, colon);
    // nginx leaves a trailing space where a header ends with an empty variable, as `Quorate-Proxy` does.
    const value = text.slice(colon + 2, end).trimEnd();
    const lowerName = name.toLowerCase();
    // node:http knows which headers may be repeated, and how to join their values.
    if (headers[lowerName] !== undefined || FOR_NODE_HTTP.has(lowerName)) return undefined;
    headers[lowerName] = value;
    rawHeaders.push(name, value);
  }
  if (!keepsConnection(headers)) return undefined;
  const length = headers["content-length"];
  if (length !== undefined && !CONTENT_LENGTH.test(length)) return undefined;
  return { headers, rawHeaders, bodyBytes: length === undefined ? 0 : Number(length) };
}

/**
 * Whether the connection remains an ordinary keep-alive connection after this request.
 *
 * Java's HttpClient offers an upgrade to HTTP/2 (`h2c`) with every request, and the fast path ignores the offer. If
 * node:http got the request, the connection would have to be closed: it drops pipelined bytes after such an offer.
 */
function keepsConnection(headers: Readonly<Record<string, string>>): boolean {
  const connection = headers["connection"]?.toLowerCase() ?? "keep-alive";
  const upgrade = headers["upgrade"];
  if (upgrade === undefined) return connection === "keep-alive";
  return upgrade === "h2c" && connection === "upgrade, http2-settings";
}
