import { X509Certificate } from "node:crypto";
import { isIPv6 } from "node:net";
import type { checkServerIdentity } from "node:tls";

type IdentityCheck = typeof checkServerIdentity;

/**
 * Makes `tls.checkServerIdentity` accept a certificate that lists the host's IPv6 address. Node.js 22.23, 24.17, 26.4
 * and the releases just after them take the address for a host name, and reject it (nodejs/node#64144).
 */
export function withIpv6Addresses(check: IdentityCheck): IdentityCheck {
  return (host, certificate) => {
    const error: NodeJS.ErrnoException | undefined = check(host, certificate);
    if (error?.code !== "ERR_TLS_CERT_ALTNAME_INVALID") return error;
    // `checkIP` throws for an address with a zone, which no certificate can list.
    if (!isIPv6(host) || host.includes("%")) return error;
    return new X509Certificate(certificate.raw).checkIP(host) === undefined ? error : undefined;
  };
}
