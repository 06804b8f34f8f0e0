import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateAuthority } from "../processes/certificate-authority.ts";
import { kv } from "../processes/real-kv.ts";

/** The names that docs/operate/kubernetes.md requires. */
const NAMES = "DNS:*.quorate-peers.kv.svc,DNS:quorate.kv.svc,DNS:quorate-coordinators.kv.svc";

/** The Secrets `tls` and `users` for the release `quorate` in the namespace `kv`. */
export async function createSecrets(folder: string): Promise<readonly object[]> {
  const testCa = CertificateAuthority.create(folder, "ca");
  const { cert, key } = testCa.issue(NAMES);
  const env = { KV_USERS_FILE: join(folder, "users.json") };
  const token = (await kv(["user", "add", "operator", "--role", "operator"], { env })).stdout;
  const read = (file: string): string => readFileSync(file, "utf8");
  return Object.entries({
    tls: { "ca.crt": read(testCa.ca), "tls.crt": read(cert), "tls.key": read(key) },
    users: { "users.json": read(env.KV_USERS_FILE), "operator.token": token.toString() },
  }).map(([name, stringData]) => ({ kind: "Secret", metadata: { name }, stringData }));
}
