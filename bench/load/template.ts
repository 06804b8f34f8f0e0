export type Op = "get" | "put";

/** Stands for the key in the path or the body of a template. */
export const KEY_MARK = "{key}";

/** One HTTP request of a contender, with a placeholder for the key. */
export interface Template {
  readonly method: "GET" | "PUT" | "POST";
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
}

/** An HTTP contender as the load sees it. Encoded keys have a fixed length, so bodies do too. */
export interface HttpTarget {
  readonly kind: "http";
  readonly url: string;
  /** Other servers of the same contender. Each gets an equal share of the load. */
  readonly otherUrls?: readonly string[];
  readonly get: Template;
  readonly put: Template;
  readonly encodeKey: (key: string) => string;
}

/** A contender that speaks Redis' protocol: the commands of one request, sent together. */
export interface RespTarget {
  readonly kind: "resp";
  readonly port: number;
  readonly get: (key: string) => readonly (readonly string[])[];
  readonly put: (key: string) => readonly (readonly string[])[];
  /** Whether these responses indicate success. */
  readonly succeeded: (op: Op, answers: readonly unknown[]) => boolean;
}

interface NatsMessage {
  readonly subject: string;
  readonly payload: string;
}

/** A contender that speaks the protocol of NATS: the message of one request, which has one response. */
export interface NatsTarget {
  readonly kind: "nats";
  readonly port: number;
  readonly get: (key: string) => NatsMessage;
  readonly put: (key: string) => NatsMessage;
  /** Whether this response indicates success. */
  readonly succeeded: (op: Op, answer: { readonly payload: Buffer }) => boolean;
}

export type Target = HttpTarget | RespTarget | NatsTarget;

/** The request as it goes over a socket, in two parts around the key. */
export function rawAround(template: Template, host: string, keyBytes: number): [string, string] {
  const { method, path, headers, body = "" } = template;
  const bodyBytes =
    Buffer.byteLength(body) + (body.includes(KEY_MARK) ? keyBytes - KEY_MARK.length : 0);
  const lines = [
    `${method} ${path} HTTP/1.1`,
    `Host: ${host}`,
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
    ...(template.body === undefined ? [] : [`Content-Length: ${bodyBytes}`]),
  ];
  const [before, after, ...others] = `${lines.join("\r\n")}\r\n\r\n${body}`.split(KEY_MARK);
  if (before === undefined || others.length > 0) throw new Error("a template has at most one key");
  return [before, after ?? ""];
}
