interface TlsFailure {
  /** `untrusted`: the other side's certificate; `own`: this side's files; `protocol`: all else. */
  readonly kind: "untrusted" | "own" | "protocol";
  readonly detail: string;
}

/** Matches OpenSSL's certificate error codes, as Node.js reports them. */
const UNTRUSTED = /CERT|SIGNATURE|CRL|INVALID_CA|INVALID_PURPOSE|PATH_LENGTH/;

/** Classifies an error of node:tls by its code. @returns undefined for any other error */
export function tlsFailureOf(error: Error): TlsFailure | undefined {
  const code = "code" in error ? String(error.code) : "";
  if (/^ERR_O?SSL_/.test(code)) {
    // The message of such an error names threads and lines of C code.
    const reason = "reason" in error ? String(error.reason) : error.message;
    // `ERR_OSSL_` comes from OpenSSL's key and certificate routines, and `ERR_SSL_` from the TLS protocol.
    if (code.startsWith("ERR_OSSL_")) return { kind: "own", detail: reason };
    return { kind: "protocol", detail: `no TLS connection: ${reason}` };
  }
  return UNTRUSTED.test(code) ? { kind: "untrusted", detail: error.message } : undefined;
}
