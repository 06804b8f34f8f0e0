// Decides whether a directory is outdated. Bundles from such a directory would cut a member off, or bring back a
// retired secret or CA.
import type { CertificateFacts, LoadedCredentials } from "../../core/access/credential-status.ts";
import { generationOf, undoesCaChange } from "./ca-order.ts";

export interface DirectoryCredentials {
  /** Fingerprints, the current secret first. Empty if the secret is kept elsewhere. */
  readonly secrets: readonly string[];
  readonly cas: readonly CertificateFacts[];
  /** The stage of the CA's rotation, as in rotation-plan.ts. */
  readonly caStage: "accept" | "switch" | undefined;
}

export interface MemberCredentials extends LoadedCredentials {
  readonly id: string;
}

/** What a member has, and the directory has missed. */
export interface Lead {
  readonly id: string;
  readonly kind: "secret" | "ca-file" | "certificate" | "retired-secret";
}

/**
 * @param reporting the members that report their credentials, of `memberCount` in all
 * @returns undefined if the directory is current
 */
export function leadOver(
  directory: DirectoryCredentials,
  reporting: readonly MemberCredentials[],
  memberCount: number,
): Lead | undefined {
  const leads = reporting.flatMap((member) => {
    const kind = laterFileOf(member, directory, reporting);
    return kind === undefined ? [] : { member, kind };
  });
  // A member that was down during a recovery may return with a rotation that the others never saw. If it outdated the
  // directory, they would outdate one that is rebuilt from its bundle. So a majority overrules it.
  const hasMajority = 2 * (reporting.length - leads.length) > memberCount;
  const lead = leads.find(({ member }) => !(hasMajority && lacksNewest(member, directory)));
  if (lead !== undefined) return { id: lead.member.id, kind: lead.kind };

  const switched = reporting.find(({ tls }) => {
    const issuer = tls?.cas.find(({ keyId }) => tls.chain.includes(keyId));
    return issuer !== undefined && isLaterIssuer(issuer, directory);
  });
  if (switched !== undefined) return { id: switched.id, kind: "certificate" };

  const [secret, former] = directory.secrets;
  const restarted = reporting.filter(({ secrets }) => secrets[0] === secret);
  const retired = restarted.find(({ nextSecrets }) => nextSecrets?.join() === secret);
  if (former === undefined || retired === undefined || 2 * restarted.length <= reporting.length)
    return undefined;
  return { id: retired.id, kind: "retired-secret" };
}

/** The generation of the CA that signs. One that is still being accepted does not. */
export function signingGeneration({ cas, caStage }: DirectoryCredentials): number {
  return Math.max(0, ...cas.map(generationOf)) - (caStage === "accept" ? 1 : 0);
}

function laterFileOf(
  { secrets, nextSecrets = [], tls }: MemberCredentials,
  directory: DirectoryCredentials,
  reporting: readonly MemberCredentials[],
): "secret" | "ca-file" | undefined {
  // A secret that another member has as its former one is not a later one: this member has missed a stage.
  const isLater = (secret: string | undefined): boolean =>
    secret !== undefined &&
    !directory.secrets.includes(secret) &&
    !reporting.some(
      (other) => other.secrets[1] === secret && directory.secrets.includes(other.secrets[0] ?? ""),
    );
  // A member that was overruled uses the secret of its own rotation until it restarts, but its files no longer have it.
  const canRejoin =
    nextSecrets.length > 0 && secrets.some((secret) => directory.secrets.includes(secret));
  const newest = canRejoin ? [nextSecrets[0]] : [secrets[0], nextSecrets[0]];
  if (directory.secrets.length > 0 && newest.some(isLater)) return "secret";
  return undoesCaChange(directory.cas, tls?.cas ?? []) ? "ca-file" : undefined;
}

/** A member that is only further along in the directory's own rotation still has both. */
function lacksNewest(
  { secrets, nextSecrets = [], tls }: MemberCredentials,
  { secrets: [secret], cas }: DirectoryCredentials,
): boolean {
  const newest = cas.toSorted((a, b) => generationOf(a) - generationOf(b)).at(-1);
  return (
    (secret !== undefined && ![...secrets, ...nextSecrets].includes(secret)) ||
    tls?.cas.some(({ keyId }) => keyId === newest?.keyId) === false
  );
}

/** Two directories that were rebuilt from the same bundle have different CAs of the same generation. */
function isLaterIssuer(issuer: CertificateFacts, directory: DirectoryCredentials): boolean {
  const [generation, signing] = [generationOf(issuer), signingGeneration(directory)];
  const isKnown = directory.cas.some(({ keyId }) => keyId === issuer.keyId);
  return generation > signing || (generation > 0 && generation === signing && !isKnown);
}
