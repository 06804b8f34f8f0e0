import {
  createPrivateKey,
  generateKeyPairSync,
  X509Certificate,
  type KeyObject,
} from "node:crypto";
import { join } from "node:path";
import type { CertificateFacts } from "../../core/access/credential-status.ts";
import type { Address } from "../../core/address.ts";
import { messageOf } from "../../core/errors.ts";
import { factsOf } from "../../node/io/files/certificate-chain.ts";
import { certificateProblem } from "../../node/io/files/certificate-check.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { shellWord } from "../output/quoting.ts";
import { UPSTREAM_NAME_DEFAULT } from "../proxy/flags.ts";
import { BUNDLE_FILES, KEY_PAIR, readCertificate, readCertificates } from "./bundle.ts";
import { caName, generationOf } from "./ca-order.ts";
import { FILES, REBUILD, type ClusterDirectory } from "./cluster-directory.ts";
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

/** In every certificate. An SSH tunnel to the console needs localhost. */
export const IMPLIED_HOSTS = {
  nginx: ["localhost", "127.0.0.1"],
  node: [UPSTREAM_NAME_DEFAULT, "localhost"],
};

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
    hosts: [...proxy.hosts, ...IMPLIED_HOSTS.nginx],
    isClient: false,
    address: host === undefined ? undefined : { host, port: proxy.port },
  };
  const others = nodes.map((node): Server => ({
    name: node.id,
    // Not the bare id, because `--tls-clients verified` takes a common name for a user's name.
    commonName: `Quorate node ${node.id}`,
    certFile: certFileOf(node.id),
    keyFile: join(node.id, BUNDLE_FILES.tlsKey),
    // `readBundle` expects the host first.
    hosts: [node.host, ...node.names, ...IMPLIED_HOSTS.node],
    isClient: true,
    address: node,
  }));
  return [nginx, ...others];
}

export function certFileOf(id: string): string {
  return join(id, BUNDLE_FILES.tlsCert);
}

/** Empty if the file is missing. */
export async function factsIn(
  directory: ClusterDirectory,
  name: string,
): Promise<readonly CertificateFacts[]> {
  return directory.has(name) ? (await readCertificates(directory.pathOf(name))).map(factsOf) : [];
}

export function createCa(directory: ClusterDirectory, cluster: string): Promise<void> {
  return addCa(directory, cluster, FILES.caKey);
}

/** Adds a CA that the bundles trust, but that signs nothing until `kv rotate` makes its key the CA's. */
export function addNextCa(directory: ClusterDirectory, cluster: string): Promise<void> {
  return addCa(directory, cluster, FILES.nextCaKey);
}

async function addCa(directory: ClusterDirectory, cluster: string, keyFile: string): Promise<void> {
  const x509 = await import("./x509.ts");
  const generation = Math.max(0, ...(await factsIn(directory, FILES.ca)).map(generationOf)) + 1;
  const key = newKey();
  const pem = await x509.createCa(`OU=${cluster}, CN=${caName(generation)}`, key, CA_DAYS * DAY_MS);
  const others = (await directory.readOptional(FILES.ca))?.replace(/\n?$/, "\n") ?? "";
  // The key goes last, because it marks the start of a rotation.
  await directory.write(FILES.ca, others + pem);
  await directory.write(keyFile, pemOf(key));
}

/**
 * Invariant: ca.pem is replaced only by a CA that verifies the certificates of the old one, because the directory may
 * have no other copy, and every bundle gets this file. An intermediate CA is left to its issuer.
 * @returns whether it was due
 */
export async function renewCaIfDue(
  directory: ClusterDirectory,
  inventory: Inventory,
): Promise<boolean> {
  const ca = await readCa(directory);
  const own = new X509Certificate(ca.pem);
  const { validFromMs, validToMs } = factsOf(own);
  const isDue =
    validFromMs > Date.now() ||
    validToMs < Date.now() + CA_RENEWAL_DAYS * DAY_MS ||
    !own.checkIssued(own);
  if (!isDue || !own.verify(own.publicKey)) return false;
  const x509 = await import("./x509.ts");
  let problem: string | undefined;
  for (const serial of ["new", "same"] as const) {
    const pem = await x509.renewCa(ca, { lifetimeMs: CA_DAYS * DAY_MS, serial });
    problem = await renewalProblem(pem, ca, { directory, inventory });
    if (problem !== undefined) continue;
    await directory.write(FILES.ca, pem + ca.otherPems);
    return true;
  }
  const advice = `Replace the CA with \`kv rotate ${shellWord(directory.path)} --start ca\`.`;
  throw new CliError(EXIT.usage, `the renewed CA was not written: ${problem}`, advice);
}

async function renewalProblem(
  renewed: string,
  ca: Ca,
  { directory, inventory }: { readonly directory: ClusterDirectory; readonly inventory: Inventory },
): Promise<string | undefined> {
  const x509 = await import("./x509.ts");
  const [before, after] = [new X509Certificate(ca.pem), new X509Certificate(renewed)];
  for (const server of serversOf(inventory)) {
    const { name, certFile, hosts, isClient } = server;
    // The present certificate may have expired, which would hide other errors of a handshake.
    const key = newKey();
    const cert = await x509.issue({ ...server, key, lifetimeMs: DAY_MS }, ca);
    const use = { host: hosts[0], isClient, wallMs: Date.now() };
    const problem = await certificateProblem({ cert, key: pemOf(key), ca: renewed }, use);
    if (problem !== undefined) return `with it, a certificate of ${name} ${problem}`;
    const present = await readCertificate(directory.pathOf(certFile)).catch(() => undefined);
    if (present?.checkIssued(before) === true && !present.checkIssued(after))
      return `it does not verify ${directory.pathOf(certFile)}`;
  }
  return undefined;
}

/** @throws CliError if a bundle's certificate works with the bundle's CA file, but not with the directory's */
export async function checkCaFile(
  directory: ClusterDirectory,
  { nodes }: Inventory,
): Promise<void> {
  const ca = await directory.read(FILES.ca);
  const use = { isClient: true, wallMs: Date.now() };
  for (const { id } of nodes) {
    const [cert, key, own] = await Promise.all(
      [...KEY_PAIR, FILES.ca].map((name) => directory.readOptional(join(id, name))),
    );
    if (cert === undefined || key === undefined || own === undefined || own === ca) continue;
    // Damaged files of the bundle are no reason to keep them.
    const problemWith = (pem: string): Promise<string | undefined> =>
      certificateProblem({ cert, key, ca: pem }, use).catch(messageOf);
    const problem = await problemWith(ca);
    if (problem === undefined || (await problemWith(own)) !== undefined) continue;
    throw new CliError(
      EXIT.usage,
      `${directory.pathOf(FILES.ca)} was not copied into the bundles: with it, the certificate of ${id} ${problem}`,
      `Restore it from ${directory.pathOf(join(id, FILES.ca))}, or run \`kv cert renew ${shellWord(directory.path)}\`.`,
    );
  }
}

interface Issuance {
  readonly days: number;
  readonly isDue: (server: Server) => boolean;
  /** The names of the servers whose certificates are replaced if the CA's key is here, as missing ones are. */
  readonly outdated?: readonly string[];
}

/** A key never changes, so no server can load a mismatched pair. */
export async function issueCertificates(
  directory: ClusterDirectory,
  inventory: Inventory,
  { days, isDue, outdated = [] }: Issuance,
): Promise<void> {
  const x509 = await import("./x509.ts");
  const servers = serversOf(inventory);
  const staggerDays = Math.min(STAGGER_DAYS, days / 2 / servers.length);
  for (const [at, server] of servers.entries()) {
    const { certFile, keyFile, name, hosts, isClient } = server;
    const isCurrent = directory.has(certFile) && directory.has(keyFile) && !outdated.includes(name);
    if (!isDue(server) && (isCurrent || !directory.has(FILES.caKey))) continue;
    const ca = await readCa(directory);
    const key = directory.has(keyFile) ? await readKey(directory, keyFile) : newKey();
    const lifetimeMs = (days - at * staggerDays) * DAY_MS;
    const cert = await x509.issue({ ...server, key, lifetimeMs }, ca);
    const pem = { cert, key: pemOf(key), ca: ca.pem + ca.otherPems };
    const problem = await certificateProblem(pem, { host: hosts[0], isClient, wallMs: Date.now() });
    if (problem !== undefined) {
      const path = shellWord(directory.path);
      const advice = `Check the clock, and ${directory.pathOf(FILES.ca)}. \`kv cert renew ${path}\` renews the CA, and \`kv rotate ${path} --start ca\` replaces it.`;
      throw new CliError(
        EXIT.usage,
        `the new certificate of ${name} was not written: it ${problem}`,
        advice,
      );
    }
    if (!directory.has(keyFile)) {
      await directory.remove(certFile);
      await directory.write(keyFile, pem.key);
    }
    await directory.write(certFile, cert);
  }
}

/** While the CA is being rotated, its file has several certificates. The one that matches the key signs. */
export async function readCa(
  directory: ClusterDirectory,
  keyFile: string = FILES.caKey,
): Promise<Ca & { readonly otherPems: string }> {
  const rotate = `kv rotate ${shellWord(directory.path)}`;
  // No rotation of the CA can start during another.
  const ifLost = directory.has(FILES.formerCa)
    ? REBUILD
    : `If it is lost, replace the CA with \`${rotate} --start ca\`.`;
  const advice = directory.has(FILES.nextCaKey)
    ? `The new CA can sign once the nodes trust it: run \`${rotate}\`.`
    : ifLost;
  if (!directory.has(keyFile))
    throw new CliError(EXIT.usage, `${directory.pathOf(keyFile)} is missing`, advice);
  const key = await readKey(directory, keyFile);
  const path = directory.pathOf(FILES.ca);
  const all = await readCertificates(path);
  const own = all.find((one) => one.checkPrivateKey(key));
  if (own === undefined || key.asymmetricKeyDetails?.namedCurve !== "prime256v1")
    throw new CliError(EXIT.usage, `${keyFile} is not the P-256 key of a CA in ${path}`, advice);
  return { key, pem: own.toString(), otherPems: all.filter((one) => one !== own).join("") };
}

function newKey(): KeyObject {
  return generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey;
}

function pemOf(key: KeyObject): string {
  return key.export({ type: "pkcs8", format: "pem" }).toString();
}

async function readKey(directory: ClusterDirectory, name: string): Promise<KeyObject> {
  const pem = await directory.read(name);
  try {
    return createPrivateKey(pem);
  } catch {
    throw new CliError(EXIT.usage, `${directory.pathOf(name)} contains no unencrypted PEM key`);
  }
}
