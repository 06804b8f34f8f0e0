import type { TokenIdentity } from "../access/seal.ts";
import { hex } from "../encoding/bytes.ts";
import { KvError } from "../errors.ts";
import { FEATURES, FINAL_RELEASE } from "../releases/features.ts";
import type { Feature } from "../releases/features.ts";
import { fieldsOf } from "../encoding/json-fields.ts";
import { isEarlier, isRelease, withoutPatch } from "../releases/release.ts";
import type { ClusterConfig, Finalisation } from "./cluster-config.ts";
import { parseVoters } from "./voters.ts";

/** From now on the cluster runs with this release and later ones only. */
export interface FinaliseChange extends Finalisation {
  readonly kind: "finalise";
  /** From now on a majority of these decides, each with its directory; undefined: this release is too early for it. */
  readonly voters?: Readonly<Record<string, string>> | undefined;
}

/** The first release that shuts others out. A cluster that is final at a later one is final at this one as well. */
export const FIRST_FINAL_RELEASE = "0.2.0";

/** @param random `IDENTITY_BYTES` of them */
export function finaliseChange(random: Uint8Array, release = FINAL_RELEASE): FinaliseChange {
  return { kind: "finalise", release: withoutPatch(release), identity: hex(random) };
}

/** Whether the release before this one is shut out for good. */
export function isFinal(
  { finality }: Pick<ClusterConfig, "finality">,
  release = FINAL_RELEASE,
): boolean {
  return finality !== undefined && !isEarlier(finality.release, withoutPatch(release));
}

export function tokenIdentityOf(document: Pick<ClusterConfig, "finality">): TokenIdentity {
  const accepted = document.finality?.identity;
  const isIssued = isFinal(document, FEATURES["bound-tokens"].since);
  return { accepted, issued: isIssued ? accepted : undefined };
}

/** Why something is refused that came with a feature: what works, and when. */
export function notFinal(what: string, feature: Feature): KvError {
  const { since } = FEATURES[feature];
  const detail = `${what} once the upgrade to ${since} or a later release is final`;
  return new KvError("upgrade-incomplete", detail);
}

/**
 * Whether a newer document can be of the same cluster. What is final at a release stays so, whatever any member has gone
 * back to, and keeps its identity.
 */
export function canSucceed(
  { finality: next }: ClusterConfig,
  { finality }: ClusterConfig,
): boolean {
  if (finality === undefined) return true;
  return next?.identity === finality.identity && !isEarlier(next.release, finality.release);
}

/** The document after the change. A cluster keeps the identity that it has. */
export function finalised(document: ClusterConfig, change: FinaliseChange): ClusterConfig {
  if (isFinal(document, change.release)) return document;
  const identity = document.finality?.identity ?? change.identity;
  const voters = document.voters ?? parseVoters(change.voters);
  return {
    ...document,
    version: document.version + 1,
    finality: { release: change.release, identity },
    ...(voters && { voters, votedSince: document.votedSince ?? document.version + 1 }),
  };
}

/**
 * @returns undefined if it is none.
 * @throws KvError `directory-refused` if this program is too old for the cluster
 */
export function parseFinalisation(json: unknown): Finalisation | undefined {
  const fields = fieldsOf(json);
  const [release, identity] = [fields?.get("release"), fields?.get("identity")];
  if (!isRelease(release) || typeof identity !== "string") return undefined;
  if (!/^[0-9a-f]{16}$/.test(identity)) return undefined;
  if (!isEarlier(FINAL_RELEASE, release)) return { release, identity };
  const detail = `the cluster's upgrade to ${release} is final, and this is ${FINAL_RELEASE}: start the node with ${release} or a later release`;
  throw new KvError("directory-refused", detail);
}
