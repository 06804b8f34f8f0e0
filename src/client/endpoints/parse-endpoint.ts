import { KvError } from "../../core/errors.ts";
import { hasPasswordField, redactEntry } from "../../core/redact-url.ts";

/** The TLS settings of a client. Whoever gives one expects encryption. */
interface TlsSettings {
  readonly ca?: unknown;
  readonly cert?: unknown;
}

export function requiresTls({ ca, cert }: TlsSettings): boolean {
  return (ca ?? cert ?? undefined) !== undefined;
}

/**
 * @param tls with a CA or a client certificate, `host:port` means HTTPS, and `http://` is an error
 * @returns the origin, `http://host:port` or `https://host:port`.
 */
export function parseEndpoint(text: string, tls: TlsSettings = {}): string {
  return originOf(text, [text], tls);
}

/** Use this for a list: a comma in a password splits it over several entries, none of which may be quoted. */
export function parseEndpoints(texts: readonly string[], tls: TlsSettings = {}): readonly string[] {
  return texts.map((text) => originOf(text, texts, tls));
}

function originOf(text: string, all: readonly string[], tls: TlsSettings): string {
  const scheme = requiresTls(tls) ? "https" : "http";
  const withScheme = /^[a-z]+:\/\//i.test(text) ? text : `${scheme}://${text}`;
  const url = URL.canParse(withScheme) ? new URL(withScheme) : undefined;
  const list = all.join(",");
  // A connection string such as `HOST:1,password=x` would send its password to DNS as a host name.
  const plain =
    !hasPasswordField(list) &&
    url !== undefined &&
    (url.protocol === "http:" || url.protocol === "https:") &&
    url.pathname === "/" &&
    url.search === "" &&
    url.hash === "" &&
    url.username === "";
  if (plain && url.protocol === "http:" && requiresTls(tls)) {
    throw new KvError(
      "option-invalid",
      `'${redactEntry(text, list)}' is not encrypted, although a CA or a client certificate is given: use https://, or omit the options ca and cert (kv: \`kv config show --origin\` says where they are set)`,
    );
  }
  if (plain) return url.origin;
  const excess =
    list.includes("@") || hasPasswordField(list)
      ? "a user name or password, and pass a token in the option token (kv: --token-file)"
      : "a path";
  throw new KvError(
    "option-invalid",
    `'${redactEntry(text, list)}' is not an endpoint: use http://HOST:PORT without ${excess}`,
  );
}
