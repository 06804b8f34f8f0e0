/** The state of the files that a node needs to start and rejoin. It is the field `credentials` of its status. */
export interface CredentialStatus {
  /** The age of the oldest check of a file. A request for the status starts a new check. */
  readonly checkedAgoMs: number;
  /** `files` is the label of `kv_unusable_files`. Only operators get the `reason`, which may name users. */
  readonly unusable: readonly { readonly files: string; readonly reason?: string }[];
  /** The secret files hold none of the secrets that the node uses. */
  readonly secretChanged: boolean;
  /** Absent without TLS. */
  readonly certificate?: CertificateStatus | undefined;
}

/** The certificate that expires first in the node's chain, which includes its CA. */
export interface CertificateStatus {
  readonly subject: string;
  /** ISO 8601. */
  readonly expiresAt: string;
  /** By the node's clock; negative once it has expired. */
  readonly expiresInMs: number;
  /** False if the chain does not lead to `--tls-ca`, or is not valid yet. */
  readonly trusted: boolean;
}
