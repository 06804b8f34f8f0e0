import type { ClusterStatus } from "../../client/calls/cluster-status.ts";
import type { Problem } from "../report.ts";

/** The threshold of the alert KvCertificateExpires. */
const EXPIRY_NOTICE_MS = 7 * 24 * 3_600_000;
const RENEW =
  "Run `kv cert renew DIR` and install the bundles, or replace --tls-cert or --tls-ca. No restart is needed.";

export function credentialProblems(status: ClusterStatus): readonly Problem[] {
  const untrusted = untrustedCertificate(status).map((what) => ({ what, advice: RENEW }));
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
    ...stopping.flatMap((one) => peers.flatMap((peer) => mismatches(one, peer, ids))),
  ];
}

/** What would keep the restarted node from connecting to the peer, because one has missed a step of a rotation. */
function mismatches(one: ClusterStatus, peer: ClusterStatus, ids: readonly string[]): string[] {
  const [own, its] = [one.credentials?.loaded, peer.credentials?.loaded];
  if (one === peer || own === undefined || its === undefined) return [];
  const areDisjoint = (a?: readonly string[], b?: readonly string[]): boolean =>
    a !== undefined && b !== undefined && b.length > 0 && !a.some((it) => b.includes(it));
  const distrusts = (a: typeof own, b: typeof own): boolean =>
    areDisjoint(
      b.tls?.chain,
      a.tls?.cas.map(({ keyId }) => keyId),
    );
  const found = [
    areDisjoint(own.nextSecrets, ids.includes(peer.node) ? its.nextSecrets : its.secrets) &&
      `${one.node} would restart with no secret that ${peer.node} accepts`,
    distrusts(its, own) && `${peer.node} does not trust the CA of the certificate of ${one.node}`,
    distrusts(own, its) && `${one.node} does not trust the CA of the certificate of ${peer.node}`,
  ];
  return found.filter((it) => it !== false);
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
