import { randomText } from "./values.ts";

export type Op = "get" | "put";

/** Stands for the key in the path or the body of a template. */
export const KEY_MARK = "{key}";
/** Stands for `valueChars` random base64 characters in the body, after the key. */
export const VALUE_MARK = "{value}";

/** One HTTP request of a contender, with placeholders for the key and the value. */
export interface Template {
  readonly method: "GET" | "PUT" | "POST";
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
  readonly valueChars?: number;
}

/** An HTTP contender as the load sees it. Keys have a fixed length, so bodies do too. */
export interface HttpTarget {
  readonly url: string;
  /** Other servers of the same contender. A session gives each an equal share of the load; wrk drives only `url`. */
  readonly otherUrls?: readonly string[];
  /** For a TLS session: the CA certificate, as PEM. */
  readonly ca?: string | undefined;
  readonly get: Template;
  readonly put: Template;
}

/** The body of one request, with a new value. */
export function bodyOf({ body, valueChars = 0 }: Template, key: string): string | undefined {
  return body?.replace(KEY_MARK, key).replace(VALUE_MARK, () => randomText(valueChars));
}

/** The request as it goes over a socket, in three parts around the key and the value. */
export function rawAround(
  template: Template,
  host: string,
  keyBytes: number,
): [string, string, string] {
  const { method, path, headers, body = "" } = template;
  const bodyBytes = Buffer.byteLength(bodyOf(template, "k".repeat(keyBytes)) ?? "");
  const lines = [
    `${method} ${path} HTTP/1.1`,
    `Host: ${host}`,
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
    ...(template.body === undefined ? [] : [`Content-Length: ${bodyBytes}`]),
  ];
  const [before, rest = "", ...others] = `${lines.join("\r\n")}\r\n\r\n${body}`.split(KEY_MARK);
  if (before === undefined || others.length > 0) throw new Error("a template has at most one key");
  const [between = "", after = ""] = rest.split(VALUE_MARK);
  return [before, between, after];
}
