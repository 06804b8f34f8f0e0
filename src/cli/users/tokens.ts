import { createHash, randomBytes } from "node:crypto";

const TOKEN_BYTES = 32;

export function hashOfToken(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}

export function newToken(): { readonly token: string; readonly tokenSha256: string } {
  const token = randomBytes(TOKEN_BYTES).toString("base64url");
  return { token, tokenSha256: hashOfToken(token) };
}
