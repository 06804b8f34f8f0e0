import { readFileSync, writeFileSync } from "node:fs";
import type { IssuedCertificate } from "../processes/certificate-authority.ts";

/** The subject alternative names that clients and proxies require of a node on loopback. */
export const NODE_NAMES = "IP:127.0.0.1,DNS:quorate";

/** Writes a certificate and its key into one file, as HAProxy requires, and returns its path. */
export function writePemBundle({ cert, key }: IssuedCertificate): string {
  const both = `${cert}-and-key`;
  writeFileSync(both, Buffer.concat([readFileSync(cert), readFileSync(key)]));
  return both;
}
