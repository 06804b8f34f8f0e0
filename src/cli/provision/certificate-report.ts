import { once } from "node:events";
import { connect, type DetailedPeerCertificate } from "node:tls";
import { addressText, type Address } from "../../core/address.ts";
import { messageOf } from "../../core/errors.ts";
import { readCertificate } from "./bundle.ts";
import { DAY_MS, serversOf, type Server } from "./certificates.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import { readInventory } from "./inventory.ts";

const HANDSHAKE_TIMEOUT_MS = 5_000;

export interface CertificateReport {
  readonly name: string;
  readonly address: string | null;
  /** Of the file in the directory. */
  readonly expiresAt: string;
  /** Of the certificate that the server presents, or of its CA if that expires first. */
  readonly servedExpiresAt: string | null;
  readonly state: "ok" | "expiring" | "expired" | "not-installed" | "unreachable";
  readonly reason?: string;
}

export async function reportCertificates(
  directory: ClusterDirectory,
  warnDays: number,
): Promise<readonly CertificateReport[]> {
  const ca = { name: "CA", certFile: FILES.ca, address: undefined };
  const all = [ca, ...serversOf(await readInventory(directory))];
  return Promise.all(all.map((server) => reportOf(directory, server, warnDays)));
}

async function reportOf(
  directory: ClusterDirectory,
  { name, certFile, address }: Pick<Server, "name" | "certFile" | "address">,
  warnDays: number,
): Promise<CertificateReport> {
  const file = await readCertificate(directory.pathOf(certFile));
  const endMs = Date.parse(file.validTo);
  const isNear = (ms: number): boolean => ms < Date.now() + warnDays * DAY_MS;
  // What is wrong with the file comes first, because installing it would not help.
  const stateOr = (state: CertificateReport["state"]): CertificateReport["state"] => {
    if (endMs < Date.now()) return "expired";
    return isNear(endMs) ? "expiring" : state;
  };
  const report = {
    name,
    address: address === undefined ? null : addressText(address),
    expiresAt: new Date(endMs).toISOString(),
    servedExpiresAt: null,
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
    return { ...report, state: stateOr("unreachable"), reason: messageOf(error) };
  }
}

/** Sends no data, so it can accept any certificate, including an expired one. */
async function servedCertificate({ host, port }: Address): Promise<DetailedPeerCertificate> {
  const socket = connect({ host, port, rejectUnauthorized: false });
  const timer = setTimeout(() => socket.destroy(new Error("timed out")), HANDSHAKE_TIMEOUT_MS);
  try {
    await once(socket, "secureConnect");
    return socket.getPeerCertificate(true);
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}
