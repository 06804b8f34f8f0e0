import { addressText } from "../../core/address.ts";
import { messageOf } from "../../core/errors.ts";
import { certificateProblem, dateProblem } from "../../node/io/files/certificate-check.ts";
import { readCertificate } from "./bundle.ts";
import { certFileOf, DAY_MS, serversOf, type Server } from "./certificates.ts";
import type { Context } from "./context.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import { openClusterClient, queryCluster } from "./cluster-state.ts";
import { readInventory, type Inventory } from "./inventory.ts";
import { servedCertificate } from "./served-certificate.ts";

export interface CertificateReport {
  readonly name: string;
  readonly address: string | null;
  /** Of the file in the directory; null if it is missing. */
  readonly expiresAt: string | null;
  /** Of the certificate that the server presents, or of its CA if that expires first. */
  readonly servedExpiresAt: string | null;
  readonly state:
    | "ok"
    | "expiring"
    | "expired"
    | "invalid"
    | "missing"
    | "not-installed"
    | "unreachable";
  readonly reason?: string;
}

export async function reportCertificates(
  context: Context,
  warnDays: number,
): Promise<{ readonly certificates: readonly CertificateReport[]; readonly inventory: Inventory }> {
  const { directory } = context;
  const before = await readInventory(directory);
  await using client = await openClusterClient(before, context);
  const { inventory } = await queryCluster(client, before, context);
  const { members, nodes, proxy } = inventory;
  const ca = { name: "CA", certFile: FILES.ca, address: undefined };
  const withoutBundle = members
    .filter(({ id }) => !nodes.some((node) => node.id === id))
    .map(({ id }) => ({ name: id, certFile: certFileOf(id), address: undefined }));
  const servers = serversOf(inventory);
  const otherProxies = proxy.hosts
    .slice(1)
    .map((host) => ({ ...(servers[0] as Server), address: { host, port: proxy.port } }));
  const reportsOf = (all: readonly Subject[]): Promise<CertificateReport[]> =>
    Promise.all(all.map((one) => reportOf(directory, one, warnDays)));
  const [main, others] = await Promise.all([
    reportsOf([ca, ...servers, ...withoutBundle]),
    reportsOf(otherProxies),
  ]);
  // A further host of nginx may be only a name that is used elsewhere.
  const serving = others.filter(({ servedExpiresAt }) => servedExpiresAt !== null);
  return { certificates: [...main, ...serving], inventory };
}

type Subject = Pick<Server, "name" | "certFile" | "address"> & Partial<Server>;

async function reportOf(
  directory: ClusterDirectory,
  subject: Subject,
  warnDays: number,
): Promise<CertificateReport> {
  const { name, certFile, address, keyFile, hosts, isClient = false } = subject;
  const unknown = {
    name,
    address: address === undefined ? null : addressText(address),
    expiresAt: null,
    servedExpiresAt: null,
  };
  if (!directory.has(certFile)) return { ...unknown, state: "missing" };
  const file = await readCertificate(directory.pathOf(certFile));
  const endMs = Date.parse(file.validTo);
  const key = keyFile && (await directory.readOptional(keyFile));
  const problem =
    key === undefined
      ? dateProblem(file, Date.now())
      : await certificateProblem(
          { cert: await directory.read(certFile), key, ca: await directory.read(FILES.ca) },
          { host: hosts?.[0], isClient, wallMs: Date.now() },
        );
  const isNear = (ms: number): boolean => ms < Date.now() + warnDays * DAY_MS;
  // What is wrong with the file comes first, because installing it would not help.
  const stateOr = (state: CertificateReport["state"]): CertificateReport["state"] => {
    if (endMs < Date.now()) return "expired";
    if (problem !== undefined) return "invalid";
    return isNear(endMs) ? "expiring" : state;
  };
  const report = {
    ...unknown,
    expiresAt: new Date(endMs).toISOString(),
    ...(problem && { reason: problem }),
  };
  if (address === undefined) return { ...report, state: stateOr("ok") };
  try {
    const served = await servedCertificate(address);
    const chain = [served, served.issuerCertificate ?? served];
    const servedEndMs = Math.min(...chain.map((one) => Date.parse(one.valid_to)));
    const state = stateOr(
      served.raw.equals(file.raw) && !isNear(servedEndMs) ? "ok" : "not-installed",
    );
    return { ...report, servedExpiresAt: new Date(servedEndMs).toISOString(), state };
  } catch (error) {
    return { ...report, state: stateOr("unreachable"), reason: problem ?? messageOf(error) };
  }
}
