// The only module that uses the X.509 library. Import it dynamically: other commands and the nodes must not load it.
// oxlint-disable-next-line import/no-unassigned-import -- the library needs this polyfill before it loads
import "reflect-metadata";
import { createPublicKey, webcrypto, type KeyObject } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
/** A machine whose clock or time zone is wrong still accepts a new certificate. */
const BACKDATE_MS = 24 * 3_600_000;

export interface Ca {
  readonly pem: string;
  readonly key: KeyObject;
}

export interface Leaf {
  readonly commonName: string;
  readonly key: KeyObject;
  readonly hosts: readonly string[];
  /** A node is also a TLS client of its peers. */
  readonly isClient: boolean;
  readonly lifetimeMs: number;
}

export async function createCa(
  subject: string,
  key: KeyObject,
  lifetimeMs: number,
): Promise<string> {
  const { keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const own = { name: new x509.Name(subject), key };
  const extensions = [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(keyCertSign | cRLSign, true),
    await x509.SubjectKeyIdentifierExtension.create(publicKeyOf(key)),
    await x509.AuthorityKeyIdentifierExtension.create(publicKeyOf(key)),
  ];
  return sign({ subject: own, issuer: own, lifetimeMs, extensions });
}

/**
 * Keeps the name, key and extensions, so the old and the new certificate each verify everything that the CA has signed.
 * @param serial `same` for certificates that name their CA by its serial number. Firefox rejects two certificates with
 *   one issuer and serial number, so it is only the second choice.
 */
export function renewCa(
  { pem, key }: Ca,
  { lifetimeMs, serial }: { readonly lifetimeMs: number; readonly serial: "new" | "same" },
): Promise<string> {
  const old = new x509.X509Certificate(pem);
  const own = { name: old.subjectName, key };
  // The two numbers differ in a CA that release 0.10.0 has renewed.
  const named = old.getExtension(x509.AuthorityKeyIdentifierExtension)?.certId?.serialNumber;
  const serialNumber = serial === "same" ? (named ?? old.serialNumber) : undefined;
  return sign({ subject: own, issuer: own, lifetimeMs, extensions: old.extensions, serialNumber });
}

export async function issue(leaf: Leaf, ca: Ca): Promise<string> {
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const issuer = new x509.X509Certificate(ca.pem);
  // Verifiers find the CA by the identifier that it states, and there are several ways to compute one (RFC 7093).
  const keyId = issuer.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  return sign({
    subject: { name: new x509.Name(`CN=${leaf.commonName}`), key: leaf.key },
    issuer: { name: issuer.subjectName, key: ca.key },
    lifetimeMs: leaf.lifetimeMs,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(leaf.isClient ? [serverAuth, clientAuth] : [serverAuth]),
      new x509.SubjectAlternativeNameExtension(
        [...new Set(leaf.hosts)].map((value) => ({ type: isIP(value) ? "ip" : "dns", value })),
      ),
      // Strict verifiers, such as that of Python 3.13, require both key identifiers.
      await x509.SubjectKeyIdentifierExtension.create(publicKeyOf(leaf.key)),
      keyId === undefined
        ? await x509.AuthorityKeyIdentifierExtension.create(publicKeyOf(ca.key))
        : new x509.AuthorityKeyIdentifierExtension(keyId),
    ],
  });
}

interface Party {
  readonly name: x509.Name;
  readonly key: KeyObject;
}

interface SigningRequest {
  readonly subject: Party;
  readonly issuer: Party;
  readonly lifetimeMs: number;
  readonly extensions: readonly x509.Extension[];
  /** Random by default. */
  readonly serialNumber?: string | undefined;
}

async function sign(request: SigningRequest): Promise<string> {
  const { subject, issuer, lifetimeMs, extensions, serialNumber } = request;
  const pkcs8 = issuer.key.export({ type: "pkcs8", format: "der" });
  const certificate = await x509.X509CertificateGenerator.create({
    ...(serialNumber !== undefined && { serialNumber }),
    subject: subject.name,
    issuer: issuer.name,
    notBefore: new Date(Date.now() - BACKDATE_MS),
    notAfter: new Date(Date.now() + lifetimeMs),
    publicKey: publicKeyOf(subject.key),
    signingKey: await webcrypto.subtle.importKey("pkcs8", pkcs8, ALGORITHM, false, ["sign"]),
    signingAlgorithm: ALGORITHM,
    extensions: [...extensions],
  });
  return `${certificate.toString("pem")}\n`;
}

function publicKeyOf(key: KeyObject): x509.PublicKey {
  return new x509.PublicKey(
    createPublicKey(key).export({ type: "spki", format: "pem" }).toString(),
  );
}
