import { X509Certificate } from "node:crypto";
import type { User, Users } from "../../core/access/users.ts";
import type { FileCredentials } from "../open-client.ts";
import { hashOfToken } from "../../client/user-admin.ts";

/** The user that a node takes these credentials for: the token's or, without a token, the one that the certificate names. */
export function callerIn(users: Users, { cert, token }: FileCredentials): User | undefined {
  if (token === undefined) return cert === undefined ? undefined : users.get(commonNameOf(cert));
  const hash = hashOfToken(token);
  return [...users.values()].find(({ tokenSha256 }) => tokenSha256 === hash);
}

/** The caller's user in `before`, if its credentials would not be an operator's in `after`. */
export function lockedOut(
  { before, after }: { readonly before: Users; readonly after: Users },
  credentials: FileCredentials,
): User | undefined {
  const isOperator = callerIn(after, credentials)?.role === "operator";
  return isOperator ? undefined : callerIn(before, credentials);
}

/** The user replaces any other with its token, because a token belongs to one user. */
export function keeping(users: Users, kept: User | undefined): Users {
  if (kept === undefined) return users;
  const others = [...users].filter(
    ([, { tokenSha256 }]) => tokenSha256 === undefined || tokenSha256 !== kept.tokenSha256,
  );
  return new Map(others).set(kept.name, kept);
}

function commonNameOf(cert: string): string {
  // Unlike `subject`, this is not escaped, and is what a node reads from the connection.
  const name: unknown = new X509Certificate(cert).toLegacyObject().subject.CN;
  return typeof name === "string" ? name : "";
}
