import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import type { Problem } from "../report.ts";

/** The threshold of the alert KvCertificateExpires. */
const EXPIRY_NOTICE_MS = 7 * 24 * 3_600_000;
const RENEW = "Renew it in --tls-cert or --tls-ca: the node loads the files without a restart.";

export function credentialProblems(status: ClusterStatus): readonly Problem[] {
  const advice = "Correct --tls-cert or --tls-ca: the node loads the files without a restart.";
  const untrusted = untrustedCertificate(status).map((what) => ({ what, advice }));
  return [...unusableFiles(status), ...expiredCertificate(status), ...untrusted];
}

/** These may be intended: certificates can be short-lived, and a rotation begins with a new secret. */
export function credentialNotes(status: ClusterStatus): readonly string[] {
  const { expiresInMs = Infinity, expiresAt, subject } = status.credentials?.certificate ?? {};
  const expiry = `the certificate '${subject}' in the chain of ${status.node} expires at ${expiresAt}. ${RENEW}`;
  return [
    ...(expiresInMs > 0 && expiresInMs < EXPIRY_NOTICE_MS ? [expiry] : []),
    ...changedSecret(status),
  ];
}

/**
 * Why these nodes would not start or rejoin with their present options. The certificates of the other members count
 * too: open connections outlast a certificate, but a restarted node needs new ones.
 */
export function restartObstacles(
  ids: readonly string[],
  statuses: readonly ClusterStatus[],
): readonly string[] {
  const stopping = statuses.filter(({ node }) => ids.includes(node));
  if (stopping.length === 0) return [];
  const peers = statuses.filter((one) => stopping.includes(one) || one.role !== "coordinator");
  const expired = peers.length > 1 ? peers.flatMap(expiredCertificate) : [];
  return [
    ...[...stopping.flatMap(unusableFiles), ...expired].map(({ what }) => what),
    ...stopping.flatMap(untrustedCertificate),
  ];
}

export function changedSecret({ credentials, node }: ClusterStatus): readonly string[] {
  if (credentials?.secretChanged !== true) return [];
  return [
    `the secret file of ${node} has changed: to rejoin after a restart, it needs the old secret in --secret-former-file`,
  ];
}

function unusableFiles({ credentials, node }: ClusterStatus): readonly Problem[] {
  return (credentials?.unusable ?? []).map(({ files, reason = "its log says why" }) => ({
    what: `${node} cannot load its ${files} from disk, and would not start again: ${reason}`,
    advice: `Correct the file; no restart is needed. Until then, ${node} uses the previous ${files}.`,
  }));
}

function expiredCertificate({ credentials, node }: ClusterStatus): readonly Problem[] {
  const { expiresInMs = Infinity, expiresAt, subject } = credentials?.certificate ?? {};
  if (expiresInMs > 0) return [];
  const what = `the certificate '${subject}' in the chain of ${node} expired at ${expiresAt}, so new TLS connections with ${node} fail`;
  return [{ what, advice: RENEW }];
}

/** A single member has no peers, so its --tls-ca may be for clients only. */
function untrustedCertificate({ credentials, members, node }: ClusterStatus): readonly string[] {
  if (credentials?.certificate?.trusted !== false || members.every(({ id }) => id === node))
    return [];
  return [
    `the certificate of ${node} is not signed by its --tls-ca, or is not valid yet: members with that CA file reject its new connections`,
  ];
}
