import { createPrivateKey, generateKeyPairSync, type KeyObject } from "node:crypto";
import { join } from "node:path";
import type { Address } from "../../core/address.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { UPSTREAM_NAME_DEFAULT } from "../proxy/flags.ts";
import { BUNDLE_FILES, readCertificates } from "./bundle.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import type { Inventory } from "./inventory.ts";
import type { Ca, Leaf } from "./x509.ts";

export const DAY_MS = 86_400_000;
export const DAYS_DEFAULT = 730;
/** Apple's systems reject a server certificate that is valid for more than 825 days, including the backdating. */
export const DAYS_MAX = 820;
const CA_DAYS = 3_650;
/** Leaves at least a year to give a renewed CA certificate to all clients. */
const CA_RENEWAL_DAYS = DAYS_MAX + 365;
/** If nobody renews the certificates, one node fails well before the next does. */
const STAGGER_DAYS = 14;

/** A node or nginx. */
export interface Server extends Omit<Leaf, "key" | "lifetimeMs"> {
  readonly name: string;
  readonly certFile: string;
  readonly keyFile: string;
  /** Undefined if it is not known where nginx runs. */
  readonly address: Address | undefined;
}

/** nginx is first, so its certificate expires last: its failure would affect every client. */
export function serversOf({ nodes, proxy }: Inventory): readonly Server[] {
  const [host] = proxy.hosts;
  const nginx: Server = {
    name: "nginx",
    commonName: "Quorate proxy",
    certFile: FILES.nginxCert,
    keyFile: FILES.nginxKey,
    hosts: [...proxy.hosts, "localhost", "127.0.0.1"],
    isClient: false,
    address: host === undefined ? undefined : { host, port: proxy.port },
  };
  const others = nodes.map((node): Server => ({
    name: node.id,
    // Not the bare id, because `--tls-clients verified` takes a common name for a user's name.
    commonName: `Quorate node ${node.id}`,
    certFile: join(node.id, BUNDLE_FILES.tlsCert),
    keyFile: join(node.id, BUNDLE_FILES.tlsKey),
    // `readBundle` expects the host first. An SSH tunnel to the console needs localhost.
    hosts: [node.host, ...node.names, UPSTREAM_NAME_DEFAULT, "localhost"],
    isClient: true,
    address: node,
  }));
  return [nginx, ...others];
}

export async function createCa(directory: ClusterDirectory, cluster: string): Promise<void> {
  const x509 = await import("./x509.ts");
  const key = await ensureKey(directory, FILES.caKey);
  await directory.write(FILES.ca, await x509.createCa(cluster, key, CA_DAYS * DAY_MS));
}

/** @returns whether it was due */
export async function renewCaIfDue(directory: ClusterDirectory): Promise<boolean> {
  const ca = await readCa(directory);
  if (ca.expiresAtMs > Date.now() + CA_RENEWAL_DAYS * DAY_MS) return false;
  const x509 = await import("./x509.ts");
  await directory.write(FILES.ca, (await x509.renewCa(ca, CA_DAYS * DAY_MS)) + ca.otherPems);
  return true;
}

/** Issues the certificates that are missing or due. A key never changes, so no server can load a mismatched pair. */
export async function issueCertificates(
  directory: ClusterDirectory,
  inventory: Inventory,
  { days, isDue }: { readonly days: number; readonly isDue: (server: Server) => boolean },
): Promise<void> {
  const x509 = await import("./x509.ts");
  const servers = serversOf(inventory);
  const staggerDays = Math.min(STAGGER_DAYS, days / 2 / servers.length);
  for (const [at, server] of servers.entries()) {
    const { certFile, keyFile } = server;
    if (directory.has(certFile) && directory.has(keyFile) && !isDue(server)) continue;
    const ca = await readCa(directory);
    const key = await ensureKey(directory, keyFile);
    const lifetimeMs = (days - at * staggerDays) * DAY_MS;
    await directory.write(certFile, await x509.issue({ ...server, key, lifetimeMs }, ca));
  }
}

/** While the CA is being rotated, its file has several certificates. The one that matches the key signs. */
export async function readCa(
  directory: ClusterDirectory,
): Promise<Ca & { readonly expiresAtMs: number; readonly otherPems: string }> {
  const key = await readKey(directory, FILES.caKey);
  const path = directory.pathOf(FILES.ca);
  const all = await readCertificates(path);
  const own = all.find((one) => one.checkPrivateKey(key));
  if (own === undefined || key.asymmetricKeyDetails?.namedCurve !== "prime256v1")
    throw new CliError(EXIT.usage, `${FILES.caKey} is not the P-256 key of a CA in ${path}`);
  const otherPems = all.filter((one) => one !== own).join("");
  return { key, pem: own.toString(), expiresAtMs: Date.parse(own.validTo), otherPems };
}

async function ensureKey(directory: ClusterDirectory, name: string): Promise<KeyObject> {
  if (!directory.has(name)) {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    await directory.write(name, privateKey.export({ type: "pkcs8", format: "pem" }).toString());
  }
  return readKey(directory, name);
}

async function readKey(directory: ClusterDirectory, name: string): Promise<KeyObject> {
  const pem = await directory.read(name);
  try {
    return createPrivateKey(pem);
  } catch {
    throw new CliError(EXIT.usage, `${directory.pathOf(name)} contains no unencrypted PEM key`);
  }
}
