import { hex } from "../encoding/bytes.ts";
import { KvError } from "../errors.ts";
import { fieldsOf } from "../encoding/json-fields.ts";
import {
  BASELINE,
  FORMAT_RELEASE,
  isEarlier,
  isRelease,
  withoutPatch,
} from "../releases/release.ts";
import type { ClusterConfig, Finalisation } from "./cluster-config.ts";
import { parseVoters } from "./voters.ts";

// Finalisation ends a rolling upgrade. Until then, nodes use only what the previous release understands, so that any of
// them can be rolled back. Afterwards the cluster configuration names the release, new features and disk formats are
// enabled (`isFinal`), and earlier releases are refused. The first finalisation also gives the cluster its identity and
// its voters. See docs/design/007-releases.md.

/** Finalises an upgrade: from now on, the cluster accepts only this release and later ones. */
export interface FinaliseChange extends Pick<Finalisation, "release" | "identity"> {
  readonly kind: "finalise";
  /** The first voters, with their data directory ids. Only for a cluster that has none. */
  readonly voters?: Readonly<Record<string, string>> | undefined;
}

/** Memoises {@link isFinal}. */
const FINAL_RELEASES = new WeakMap<Finalisation, Map<string, boolean>>();

/** @param random `IDENTITY_BYTES` random bytes */
export function finaliseChange(random: Uint8Array, release = FORMAT_RELEASE): FinaliseChange {
  return { kind: "finalise", release: withoutPatch(release), identity: hex(random) };
}

/** Whether the upgrade to this release is finalised, which permanently excludes earlier releases. */
export function isFinal(
  { finalisation }: Pick<ClusterConfig, "finalisation">,
  release = FORMAT_RELEASE,
): boolean {
  if (finalisation === undefined) return false;
  // Every request checks the baseline, and should not parse two releases for that.
  let results = FINAL_RELEASES.get(finalisation);
  if (results === undefined) {
    results = new Map();
    FINAL_RELEASES.set(finalisation, results);
  }
  let result = results.get(release);
  if (result === undefined) {
    result = !isEarlier(finalisation.release, withoutPatch(release));
    results.set(release, result);
  }
  return result;
}

/** False only while a new cluster, or one with the data of an old release, is starting. */
export function isAtBaseline(config: Pick<ClusterConfig, "finalisation">): boolean {
  return isFinal(config, BASELINE);
}

/**
 * How the actors of this cluster begin that belong to no data directory, such as a worker's. A mirror's reseed thereby
 * recognises their writes as this cluster's. undefined until the first finalisation.
 */
export function temporaryActorPrefix({
  finalisation,
}: Pick<ClusterConfig, "finalisation">): string | undefined {
  // 4 of an actor's 12 bytes. The other 8 are random, and keep it unique.
  return finalisation?.identity.slice(0, 8);
}

/**
 * Whether a newer configuration can belong to the same cluster. Finalisation is never undone, even if a member rolls
 * back, and the cluster identity never changes. The newer configuration is the first argument.
 */
export function keepsFinalisation(
  { finalisation: next }: ClusterConfig,
  { finalisation }: ClusterConfig,
): boolean {
  if (finalisation === undefined) return true;
  return next?.identity === finalisation.identity && !isEarlier(next.release, finalisation.release);
}

/** The configuration after finalisation. An existing cluster identity is kept. */
export function finalised(config: ClusterConfig, change: FinaliseChange): ClusterConfig {
  if (isFinal(config, change.release)) return config;
  const identity = config.finalisation?.identity ?? change.identity;
  // Once there are voters, a member serves only while it has a configuration lease. So a change can normally take
  // effect without an unreachable member, once its lease has expired. The change that introduces voters cannot, because
  // a member that misses it needs no lease and serves on. `votedSince` marks that version, so that it takes effect only
  // when every member has it.
  const firstVoters = config.voters === undefined ? parseVoters(change.voters) : undefined;
  return {
    ...config,
    version: config.version + 1,
    finalisation: { release: change.release, identity },
    ...(firstVoters && { voters: firstVoters, votedSince: config.version + 1 }),
  };
}

/**
 * @returns undefined if the JSON is not a finalisation
 * @throws KvError `directory-refused` if this release is too old for the cluster
 */
export function parseFinalisation(json: unknown): Finalisation | undefined {
  const fields = fieldsOf(json);
  const [release, identity] = [fields?.get("release"), fields?.get("identity")];
  if (!isRelease(release) || typeof identity !== "string") return undefined;
  // The identity is `IDENTITY_BYTES` (8) bytes in hexadecimal.
  if (!/^[0-9a-f]{16}$/.test(identity)) return undefined;
  const idsSwitchedAtMs = fields?.get("idsSwitchedAtMs");
  if (!isEarlier(FORMAT_RELEASE, release))
    return { release, identity, ...(typeof idsSwitchedAtMs === "number" && { idsSwitchedAtMs }) };
  const detail = `the cluster's upgrade to ${release} is final, and this is ${FORMAT_RELEASE}: start the node with ${release} or a later release`;
  throw new KvError("directory-refused", detail);
}
