import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { Agent, setGlobalDispatcher } from "undici";
import { NODE_NAMES } from "../../test/support/proxy/proxy-tls.ts";
import {
  CertificateAuthority,
  type IssuedCertificate,
} from "../../test/support/processes/certificate-authority.ts";
import { kv } from "../../test/support/processes/real-kv.ts";

export interface Credentials {
  readonly authority: CertificateAuthority;
  /** The CA certificate, as PEM. */
  readonly ca: string;
  /** The operator's certificate. */
  readonly ada: IssuedCertificate;
  /** The token of a user with write access. */
  readonly token: string;
  /** The variables of one node, with a new certificate. */
  readonly nodeEnv: () => Readonly<Record<string, string>>;
}

/**
 * Creates a CA and users in `folder` with the given `kv` command. This process then acts as the operator.
 *
 * @param clients `tokens` requires no client certificates
 */
export async function setUpCredentials(
  folder: string,
  command: string,
  clients: "verified" | "tokens" = "verified",
): Promise<Credentials> {
  const authority = CertificateAuthority.create(folder, "authority");
  const ca = await readFile(authority.ca, "utf8");
  const users = join(folder, "users.json");
  const addUser = async (...flags: readonly string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await kv(["user", "add", ...flags, "--users", users], {
      command,
    });
    if (exitCode !== 0) throw new Error(`kv user add ${flags.join(" ")}: ${stderr}`);
    return stdout.toString().trim();
  };
  const ada = authority.issue("DNS:ada", "ada");
  if (clients === "verified") {
    await addUser("ada", "--role", "operator", "--no-token");
    await actAs(ada, ca);
  } else actWithToken(await addUser("ada", "--role", "operator"), ca);
  // Releases up to 0.12.0 lack `--all-buckets` here, but every release has `user set`.
  const token = await addUser("shop", "--role", "writer", "--buckets", "default");
  await kv(["user", "set", "shop", "--all-buckets", "--users", users], { command });
  return {
    authority,
    ca,
    ada,
    token,
    nodeEnv: () => {
      const { cert, key } = authority.issue(NODE_NAMES, "node");
      return {
        KV_TLS_CA: authority.ca,
        KV_TLS_CERT: cert,
        KV_TLS_KEY: key,
        ...(clients === "verified" && { KV_TLS_CLIENTS: clients }),
        KV_USERS: users,
      };
    },
  };
}

/** Adds the token to this process's `fetch` calls, which pass their headers to the dispatcher as an object. */
function actWithToken(token: string, ca: string): void {
  setGlobalDispatcher(
    new Agent({ connect: { ca } }).compose((dispatch) => (request, handler) => {
      const headers = {
        ...(request.headers as Record<string, string>),
        authorization: `Bearer ${token}`,
      };
      return dispatch({ ...request, headers }, handler);
    }),
  );
}

/** Makes this process use the certificate for its own requests to the nodes. */
async function actAs({ cert, key }: IssuedCertificate, ca: string): Promise<void> {
  const connect = { ca, cert: await readFile(cert, "utf8"), key: await readFile(key, "utf8") };
  setGlobalDispatcher(new Agent({ connect }));
}
