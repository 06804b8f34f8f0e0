import { access } from "node:fs/promises";
import { hasPassword, hasPasswordField } from "../../../core/redact-url.ts";
import type { CliError } from "../../exit-code.ts";
import { malformed } from "../row.ts";

const DEFAULT_PORT = 6379;
const SCHEME = /^[a-z][a-z\d+.-]*:\/\//i;
/** `[PASSWORD@]HOST:PORT`, perhaps with options, or a whole command. */
const ADDRESS = /(?:^|@)[\w.[\]:-]+:\d+(?:[\s,;:/]|$)|^(?:redis|valkey)-cli\s/;

export interface RedisUrl {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  readonly username: string;
  readonly password: string;
  /** undefined: the URL names none. */
  readonly database: number | undefined;
}

export function isRedisUrl(text: string): boolean {
  return /^(?:redis|valkey)s?:\/\//i.test(text);
}

/** @param password applies if the URL has none */
export function parseRedisUrl(text: string, password: string): RedisUrl {
  const url = URL.parse(text);
  try {
    // The parser takes `HOST,password=…` for a host name, which would go to a DNS server.
    if (
      url === null ||
      hasPasswordField(text) ||
      !/^(?:[\w.-]+|\[.+\])$/.test(url.hostname) ||
      !/^\/?\d{0,9}$/.test(url.pathname + url.search + url.hash)
    )
      throw new URIError();
    return {
      host: url.hostname.replace(/^\[|\]$/g, ""),
      port: Number(url.port || DEFAULT_PORT),
      isTls: /^(?:redis|valkey)s:/.test(url.protocol),
      username: decodeURIComponent(url.username),
      password: decodeURIComponent(url.password) || password,
      database: url.pathname.length > 1 ? Number(url.pathname.slice(1)) : undefined,
    };
  } catch {
    throw unusable(text, "is not a URL");
  }
}

/** @throws CliError if the text is no file, and names a server in another form than the URL of a Redis */
export async function rejectConnectionString(text: string): Promise<void> {
  if (isRedisUrl(text) || !(SCHEME.test(text) || ADDRESS.test(text) || hasPassword(text))) return;
  await access(text).catch(() => {
    throw unusable(text, "is neither a file nor a URL");
  });
}

/** Repeats only the scheme: in a form that kv does not know, a password may be anywhere. */
function unusable(text: string, problem: string): CliError {
  return malformed(
    `'${SCHEME.exec(text)?.[0] ?? ""}***' ${problem} such as redis://HOST:${DEFAULT_PORT}/0`,
    "Name a Redis by its TCP address, as redis://[USER@]HOST:PORT[/DB], or rediss:// for TLS. Put its password in REDISCLI_AUTH.",
  );
}
