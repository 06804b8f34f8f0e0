import type { IncomingMessage } from "node:http";

/** A request without its body, as parsed by either node:http or a `DirectConnection`. */
export type RequestHead = Pick<
  IncomingMessage,
  "method" | "url" | "httpVersion" | "headers" | "rawHeaders" | "socket"
>;
