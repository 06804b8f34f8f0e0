import { KvError } from "../errors.ts";
import { redactEntry } from "../redact-url.ts";

// Web origins and host names: parses `--cors-origins` and `--public-names`, and has the comparisons with which the HTTP
// API blocks cross-site requests and DNS rebinding.

/** Top-level domains that cannot be registered publicly: special-use names and those common in private networks. */
const PRIVATE_ENDINGS: ReadonlySet<string> = new Set(
  "arpa consul corp docker home internal intranet lan local localhost private svc test".split(" "),
);

/** `https://app.example.com,http://localhost:3000`, each as a browser sends it in `Origin`. */
export function parseOrigins(text: string): readonly string[] {
  return text.split(",").map((entry) => {
    const origin = entry.trim();
    if (/^https?:[^*]*$/.test(origin) && urlOf(origin)?.origin === origin) return origin;
    const how = "write https://HOST or http://HOST:PORT, without a path";
    throw new KvError("option-invalid", `'${redactEntry(origin, text)}' is not an origin: ${how}`);
  });
}

/** `kv.example.com,kv.example.org` */
export function parseHostNames(text: string): readonly string[] {
  return text.split(",").map((entry) => {
    const name = entry.trim().toLowerCase();
    if (hostNameOf(name) === name && !name.includes("*")) return name;
    throw new KvError(
      "option-invalid",
      `'${redactEntry(entry, text)}' is not a host name: give the name without a port`,
    );
  });
}

/** The name in a `Host` header, which may have a port. @returns undefined if there is none */
export function hostNameOf(host: string): string | undefined {
  return urlOf(`http://${host}`)?.hostname.replace(/\.$/, "");
}

/**
 * Whether a third party could own this name. The owner can point it at any address, including a private one that only a
 * victim's browser can reach (DNS rebinding).
 */
export function isPublicName(name: string): boolean {
  const ending = name.slice(name.lastIndexOf(".") + 1);
  const isAddress = name.startsWith("[") || /^\d+$/.test(ending);
  return name.includes(".") && !isAddress && !PRIVATE_ENDINGS.has(ending);
}

/**
 * Compares a request's `Origin` with its `Host`.
 *
 * @returns `unknown` if the names match but only the origin has a port; some proxies strip it from `Host`
 */
export function relationOf(origin: string, host: string): "same" | "other" | "unknown" {
  const page = urlOf(origin);
  const node = page && urlOf(`${page.protocol}//${host}`);
  if (node === undefined || page?.hostname !== node.hostname) return "other";
  if (page.port === node.port) return "same";
  return /:\d+$/.test(host) ? "other" : "unknown";
}

function urlOf(text: string): URL | undefined {
  return URL.canParse(text) ? new URL(text) : undefined;
}
