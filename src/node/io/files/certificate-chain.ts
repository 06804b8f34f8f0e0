import { createHash, X509Certificate } from "node:crypto";
import type {
  CertificateFacts,
  CertificateStatus,
} from "../../../core/access/credential-status.ts";

const CERTIFICATE = /^-----BEGIN (X509 |TRUSTED )?CERTIFICATE-----/;

interface Pems {
  readonly cert: string;
  readonly ca: string | undefined;
}

/** @throws if the text has no certificate, or a corrupt one */
export function parseCertificates(pem: string): readonly X509Certificate[] {
  const parts = pem.split(/(?=-----BEGIN )/).filter((part) => CERTIFICATE.test(part));
  return (parts.length === 0 ? [pem] : parts).map((part) => new X509Certificate(part));
}

/**
 * Follows a node's certificate to its root. Like OpenSSL, it prefers an issuer in the CA file to one in the certificate
 * file, and a renewed issuer to an expired one. Other certificates in the files do not count.
 */
export function certificatesInChain(pem: Pems): readonly [X509Certificate, ...X509Certificate[]] {
  const latestFirst = (text: string | undefined): readonly X509Certificate[] =>
    text === undefined ? [] : parseCertificates(text).toSorted((a, b) => endOf(b) - endOf(a));
  const issuers = [...latestFirst(pem.ca), ...latestFirst(pem.cert)];
  const leaf = new X509Certificate(pem.cert);
  const chain = new Set([leaf]);
  // The loop also visits what it adds. It ends at a root, which is its own issuer.
  for (const one of chain)
    chain.add(issuers.find((it) => one.checkIssued(it) && one.verify(it.publicKey)) ?? one);
  return [leaf, ...[...chain].slice(1)];
}

/** @returns a function that gives the status of the chain at a wall-clock time */
export function chainOf(pem: Pems): (wallMs: number) => CertificateStatus {
  const chain = certificatesInChain(pem);
  const [leaf] = chain;
  const cas = pem.ca === undefined ? [] : parseCertificates(pem.ca);
  const first = chain.reduce((a, b) => (endOf(b) < endOf(a) ? b : a));
  const reachesCa =
    cas.length === 0 || cas.some((ca) => chain.some(({ raw }) => raw.equals(ca.raw)));
  // A certificate that has only alternative names has no subject.
  const subject = (first.subject || first.subjectAltName || "").replaceAll("\n", ", ");
  return (wallMs) => ({
    subject,
    expiresAt: new Date(endOf(first)).toISOString(),
    expiresInMs: Math.round(endOf(first) - wallMs),
    trusted: reachesCa && Date.parse(leaf.validFrom) <= wallMs,
  });
}

export function factsOf(one: X509Certificate): CertificateFacts {
  return {
    subject: (one.subject || "").replaceAll("\n", ", "),
    fingerprint: fingerprintOf(one.raw),
    keyId: fingerprintOf(one.publicKey.export({ type: "spki", format: "der" })),
    validFromMs: Date.parse(one.validFrom),
    validToMs: endOf(one),
  };
}

/** The certificate's host names and IP addresses, in its order. */
export function hostsOf({ subjectAltName = "" }: X509Certificate): readonly string[] {
  return subjectAltName.match(/(?<=(?:^|, )(?:DNS|IP Address):)[^,]+/g) ?? [];
}

function fingerprintOf(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex").slice(0, 16);
}

function endOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}
