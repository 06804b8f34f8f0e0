import { X509Certificate } from "node:crypto";
import type { CertificateStatus } from "../../core/access/credential-status.ts";

const CERTIFICATE = /^-----BEGIN (X509 |TRUSTED )?CERTIFICATE-----/;

/** @throws if the text has no certificate, or a corrupt one */
export function parseCertificates(pem: string): readonly X509Certificate[] {
  const parts = pem.split(/(?=-----BEGIN )/).filter((part) => CERTIFICATE.test(part));
  return (parts.length === 0 ? [pem] : parts).map((part) => new X509Certificate(part));
}

/**
 * Follows a node's certificate to its root. Like OpenSSL, it prefers an issuer in the CA file to one in the certificate
 * file, and a renewed issuer to an expired one. Other certificates in the files do not count.
 *
 * @returns a function that gives the status of the chain at a wall-clock time
 */
export function chainOf(pem: {
  readonly cert: string;
  readonly ca: string | undefined;
}): (wallMs: number) => CertificateStatus {
  const endOf = ({ validTo }: X509Certificate): number => Date.parse(validTo);
  const latestFirst = (text: string): readonly X509Certificate[] =>
    parseCertificates(text).toSorted((a, b) => endOf(b) - endOf(a));
  const cas = pem.ca === undefined ? [] : latestFirst(pem.ca);
  const issuers = [...cas, ...latestFirst(pem.cert)];
  const leaf = new X509Certificate(pem.cert);
  const chain = new Set([leaf]);
  // The loop also visits what it adds. It ends at a root, which is its own issuer.
  for (const one of chain)
    chain.add(issuers.find((it) => one.checkIssued(it) && one.verify(it.publicKey)) ?? one);
  const first = [...chain].reduce((a, b) => (endOf(b) < endOf(a) ? b : a));
  const reachesCa = cas.length === 0 || cas.some((ca) => chain.has(ca) || ca.raw.equals(leaf.raw));
  // A certificate that has only alternative names has no subject.
  const subject = (first.subject || first.subjectAltName || "").replaceAll("\n", ", ");
  return (wallMs) => ({
    subject,
    expiresAt: new Date(endOf(first)).toISOString(),
    expiresInMs: Math.round(endOf(first) - wallMs),
    trusted: reachesCa && Date.parse(leaf.validFrom) <= wallMs,
  });
}
