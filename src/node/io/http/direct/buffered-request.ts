import type { Socket } from "node:net";
import { EMPTY_BYTES, latin1Text } from "../../../../core/encoding/bytes.ts";
import { UNCOUNTED_BYTES_MAX } from "../request/client-bytes.ts";
import type { RequestHead } from "../request/request-head.ts";
import { knownHeaders } from "./known-headers.ts";
import type { KnownHeaders } from "./known-headers.ts";
import { WRITE_METHODS } from "../../../../core/key-operations.ts";

/** Limit on the request line and headers together. */
const HEAD_LENGTH_MAX = 4 * 1024;
/**
 * Matches requests for a key, a listing or a batch. Excludes `wait`: a long poll must notice when its client
 * disconnects, and a paused socket hides that.
 */
const REQUEST_LINE = new RegExp(
  String.raw`^(GET|${WRITE_METHODS.join("|")}) (/v1/(?:batch|kv(?:64)?/[\w.~%!$&'()*+,;=:@/-]+)(?:\?(?!(?:.*&)?wait\b)[\w.~%!$&'()*+,;=:@/?-]*)?) HTTP/1\.1$`,
);
const EMPTY_LINE = "\r\n\r\n";

interface Parts {
  readonly method: string;
  readonly url: string;
  readonly known: KnownHeaders;
  /** The complete body. */
  readonly body: Uint8Array;
}

/** A request whose headers and body were received completely, with no further bytes after them. */
export class BufferedRequest implements RequestHead {
  readonly httpVersion = "1.1";
  readonly method: string;
  url: string;
  readonly headers: KnownHeaders["headers"];
  readonly rawHeaders: string[];
  readonly socket: Socket;
  #body: Uint8Array;

  constructor(socket: Socket, { method, url, known, body }: Parts) {
    this.method = method;
    this.url = url;
    this.headers = known.headers;
    this.rawHeaders = known.rawHeaders;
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
  #known: KnownHeaders | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /**
   * @returns `begun` if only the rest of a short body is missing; undefined unless the bytes are exactly one
   * unambiguous request
   */
  read(bytes: Uint8Array): BufferedRequest | "begun" | undefined {
    const text = latin1Text(
      bytes.length > HEAD_LENGTH_MAX ? bytes.subarray(0, HEAD_LENGTH_MAX) : bytes,
    );
    const lineEnd = text.indexOf("\r\n");
    const headersEnd = text.indexOf(EMPTY_LINE, lineEnd) + EMPTY_LINE.length;
    if (lineEnd < 0 || headersEnd < EMPTY_LINE.length) return undefined;
    const [, method, url] = REQUEST_LINE.exec(text.slice(0, lineEnd)) ?? [];
    if (method === undefined || url === undefined) return undefined;
    const known = this.#headersOf(text.slice(lineEnd + 2, headersEnd));
    if (known === undefined) return undefined;
    // Left to node:http: a PUT or batch without a known, non-zero length, any other request with a body, large bodies.
    const hasBody = method === "PUT" || (method === "POST" && url.startsWith("/v1/batch"));
    if (known.bodyBytes > 0 !== hasBody || known.bodyBytes > UNCOUNTED_BYTES_MAX) {
      return undefined;
    }
    const missing = known.bodyBytes - (bytes.length - headersEnd);
    if (missing !== 0) return missing > 0 ? "begun" : undefined;
    return new BufferedRequest(this.#socket, {
      method,
      url,
      known,
      body: bytes.subarray(headersEnd),
    });
  }

  #headersOf(text: string): KnownHeaders | undefined {
    if (text === this.#headerText) return this.#known;
    this.#headerText = text;
    this.#known = knownHeaders(text);
    return this.#known;
  }
}
