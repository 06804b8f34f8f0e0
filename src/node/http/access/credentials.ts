import type { IncomingHttpHeaders } from "node:http";
import { KvError } from "../../../core/errors.ts";

const CREDENTIALS = /^(bearer|basic) +([\w.~+/-]+=*)$/i;

/**
 * The token in an Authorization header. Many tools can send only Basic authentication (RFC 7617), so the token may be
 * its password. The user name is ignored, because the token identifies the user.
 * @throws KvError `unauthenticated`
 */
export function tokenOf(authorization: string): string {
  const [, scheme = "", credentials = ""] = CREDENTIALS.exec(authorization) ?? [];
  if (scheme.toLowerCase() === "bearer") return credentials;
  const password = /:(.+)$/s.exec(Buffer.from(credentials, "base64").toString())?.[1];
  if (password !== undefined) return password;
  throw new KvError(
    "unauthenticated",
    "the Authorization header must be `Bearer TOKEN`, or Basic with the token as the password",
  );
}

/**
 * The headers of a 401, as flat name-value pairs. Some tools, such as wget, send a password only after a Basic challenge.
 * A browser, which always sends Accept-Language, gets none: it would open a login dialog, and from then on add the token
 * to requests that other sites' pages make.
 */
export function challengeHeaders(headers: IncomingHttpHeaders): readonly string[] {
  const schemes = headers["accept-language"] === undefined ? ["Bearer", "Basic"] : ["Bearer"];
  return schemes.flatMap((scheme) => ["WWW-Authenticate", `${scheme} realm="quorate"`]);
}
