import type { IncomingMessage } from "node:http";
import { KvError, excerpt } from "../../../core/errors.ts";

// The request line and headers, and the checks of their HTTP syntax that apply to every route.

/** A request without its body, as parsed by either node:http or a `DirectConnection`. */
export type RequestHead = Pick<
  IncomingMessage,
  "method" | "url" | "httpVersion" | "headers" | "rawHeaders" | "socket"
>;

/**
 * Rejects a missing or repeated Host header, which two servers could interpret differently.
 * @throws KvError `request-invalid`
 */
export function checkHost({ httpVersion, rawHeaders }: RequestHead): void {
  let hosts = 0;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i] ?? "";
    if (name.length === 4 && name.toLowerCase() === "host") hosts += 1;
  }
  if (hosts > 1 || (hosts === 0 && httpVersion === "1.1")) {
    throw new KvError("request-invalid", `exactly one Host header is needed, not ${hosts}`);
  }
}

/** Whether the request has a body, possibly empty. A PUT or POST always counts as having one. */
export function hasBody({ method, headers }: RequestHead): boolean {
  return takesBody(method) || isSentWithBody(headers);
}

/**
 * Prevents request smuggling by rejecting a body that the method does not allow, or whose framing proxies parse
 * differently. Work then starts only on a complete request.
 * @throws KvError `request-invalid`
 */
export function checkBody(request: RequestHead): void {
  const { "content-length": length = "0", "transfer-encoding": coding } = request.headers;
  if (!takesBody(request.method) && Number(length) !== 0) throw unwantedBody(request);
  if (coding !== undefined && coding.toLowerCase() !== "chunked") {
    throw new KvError(
      "request-invalid",
      `the Transfer-Encoding header must be 'chunked', not ${excerpt(coding)}`,
    );
  }
}

/** Some clients send an empty chunked body with any method, so only reading it shows whether the request is valid. */
export function mayHaveUnwantedBody({ method, headers }: RequestHead): boolean {
  return headers["transfer-encoding"] !== undefined && !takesBody(method);
}

export function unwantedBody({ method }: RequestHead): KvError {
  return new KvError("request-invalid", `a ${method} request must not have a body`);
}

/** Other expectations are ignored, as nginx ignores them. An HTTP/1.0 client would take `100 Continue` as final. */
export function expectsContinue({ headers, httpVersion }: RequestHead): boolean {
  return headers.expect?.toLowerCase() === "100-continue" && httpVersion !== "1.0";
}

function takesBody(method: string | undefined): boolean {
  return method === "PUT" || method === "POST";
}

function isSentWithBody(headers: RequestHead["headers"]): boolean {
  const { "content-length": length = "0", "transfer-encoding": coding } = headers;
  return coding !== undefined || Number(length) !== 0;
}
