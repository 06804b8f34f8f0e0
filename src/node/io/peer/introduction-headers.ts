import type { Introduction } from "../../../core/releases/features.ts";
import { isRelease } from "../../../core/releases/release.ts";

/**
 * Optional headers of the handshake, in both directions. Release 0.1.0 neither sends nor minds them, and they are no
 * part of the proof, which has to stay as that release computes it.
 */
const RELEASE = "kv-peer-release";
const FEATURES = "kv-peer-features";
const SINCE = "kv-peer-since";
const IDENTITY = "kv-peer-identity";
const DIRECTORY = "kv-peer-directory";
const ZONE = "kv-peer-zone";
const ROLE = "kv-peer-role";
const REMEMBERED = "kv-peer-remembered";
const ESTABLISHED = "kv-peer-established";

/** All that a peer can say of its features; a later release may know many more. */
const FEATURES_LENGTH_MAX = 4 * 1024;

type Headers = Readonly<Record<string, string | string[] | undefined>>;

export function introductionHeaders(said: Introduction | undefined): Record<string, string> {
  if (said === undefined) return {};
  const { release, features, since, identity, directoryId, established, remembered, role, zone } =
    said;
  return {
    [RELEASE]: release,
    [FEATURES]: features.join(),
    [SINCE]: String(since),
    ...(identity !== undefined && { [IDENTITY]: identity }),
    ...(directoryId !== undefined && { [DIRECTORY]: directoryId }),
    ...(zone !== undefined && { [ZONE]: zone }),
    ...(role !== undefined && { [ROLE]: role }),
    ...(remembered !== undefined && { [REMEMBERED]: remembered.join() }),
    ...(established !== undefined && { [ESTABLISHED]: String(established) }),
  };
}

/** @returns what the peer says of itself; nonsense counts as not said. */
export function introductionIn(headers: Headers): Introduction | undefined {
  const release = headers[RELEASE];
  const since = matching(headers[SINCE], /^\d{1,15}$/);
  const established = matching(headers[ESTABLISHED], /^(true|false)$/);
  if (!isRelease(release) || since === undefined) return undefined;
  return {
    release,
    features: featuresIn(headers[FEATURES]),
    since: Number(since),
    identity: matching(headers[IDENTITY], /^[0-9a-f]{16}$/),
    directoryId: matching(headers[DIRECTORY], /^[0-9a-f]{16}$/),
    zone: matching(headers[ZONE], /^[a-zA-Z0-9][\w.-]{0,62}$/),
    ...(headers[ROLE] === "coordinator" && { role: "coordinator" }),
    remembered: matching(headers[REMEMBERED], /^[0-9a-f]{16}(,[0-9a-f]{16}){0,63}$/)?.split(","),
    ...(established !== undefined && { established: established === "true" }),
  };
}

function featuresIn(said: unknown): readonly string[] {
  if (typeof said !== "string" || said.length > FEATURES_LENGTH_MAX) return [];
  return said.split(",").filter((name) => /^[a-z0-9-]{1,64}$/.test(name));
}

function matching(said: unknown, pattern: RegExp): string | undefined {
  return typeof said === "string" && pattern.test(said) ? said : undefined;
}
