import { createHash } from "node:crypto";
import { base64, hex } from "../../../core/encoding/bytes.ts";
import { KvError } from "../../../core/errors.ts";
import type { RequestHead } from "./request-head.ts";

/**
 * Maps RFC 9530 algorithms to their node:crypto names. The insecure ones still detect corruption. Other algorithms are
 * ignored, as the RFC allows.
 */
const ALGORITHMS: ReadonlyMap<string, string> = new Map([
  ["sha-256", "sha256"],
  ["sha-512", "sha512"],
  ["sha", "sha1"],
  ["md5", "md5"],
]);
/** In a request that sends a whole representation both cover the same bytes. */
const FIELDS = ["content-digest", "repr-digest"] as const;
/**
 * Those headers are comma-separated lists (RFC 8941 dictionaries). This matches one member, `algorithm=:BASE64:`.
 * Parameters after a semicolon are ignored, but one with a quoted string does not match: it could contain a comma, at
 * which `membersOf` splits.
 */
const MEMBER = /^[ \t]*([a-z*][a-z0-9_.*-]*)=:([A-Za-z0-9+/]*={0,2}):(?: *;[^"]*)?[ \t]*$/;

/**
 * Verifies a body against the digest headers that were sent with it.
 * @throws KvError `digest-unmet`; `header-invalid` if a digest header is malformed
 */
export function checkDigests({ headers }: RequestHead, body: Uint8Array): void {
  const md5 = headers["content-md5"];
  if (md5 !== undefined)
    compare("Content-MD5", { algorithm: "md5", digest: String(md5).trim(), body });
  for (const field of FIELDS) {
    const input = headers[field];
    if (input === undefined) continue;
    for (const [name, digest] of membersOf(field, String(input))) {
      const algorithm = ALGORITHMS.get(name);
      if (algorithm !== undefined) compare(`${field}, ${name}`, { algorithm, digest, body });
    }
  }
}

function compare(
  what: string,
  input: { readonly algorithm: string; readonly digest: string; readonly body: Uint8Array },
): void {
  const bytes = createHash(input.algorithm).update(input.body).digest();
  const digest = base64(bytes);
  // Also accept hexadecimal, which many programs send in the style of `md5sum`.
  if (digest === input.digest || hex(bytes) === input.digest.toLowerCase()) return;
  const expected = input.digest.slice(0, 100);
  throw new KvError(
    "digest-unmet",
    `${what}: the received body (${input.body.length} bytes) has the digest ${digest}, not '${expected}'`,
  );
}

/** The last entry for an algorithm wins, so a header cannot make the node compute the same digest repeatedly. */
function membersOf(field: string, text: string): ReadonlyMap<string, string> {
  if (text.trim() === "") return new Map();
  return new Map(
    text.split(",").map((member) => {
      const [, name, digest] = MEMBER.exec(member) ?? [];
      if (name !== undefined && digest !== undefined) return [name, digest];
      throw new KvError("header-invalid", `${field} must have the form sha-256=:BASE64:`);
    }),
  );
}
