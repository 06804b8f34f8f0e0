import { addressText, parseAddress, type Address } from "../../../core/address.ts";
import { parseAuthentication } from "../../../core/releases/authentication.ts";
import type { NodeInfo } from "../../../core/releases/node-info.ts";
import { isRelease } from "../../../core/releases/release.ts";

// A node's `NodeInfo` as HTTP headers of the peer handshake, in which both sides send it. The handshake's proof of the
// cluster secret does not cover these headers, because the previous release computes that proof without them.

const RELEASE = "kv-peer-release";
const SINCE = "kv-peer-since";
const IDENTITY = "kv-peer-identity";
const DIRECTORY = "kv-peer-directory";
const ACCEPTS_DATA_LOSS = "kv-peer-accepts-data-loss";
const ZONE = "kv-peer-zone";
const OWN_ADDRESS = "kv-peer-own-address";
const LISTEN = "kv-peer-client-listen";
const AUTHENTICATION = "kv-peer-authentication";
const ROLE = "kv-peer-role";
const REMEMBERED = "kv-peer-remembered";
const ESTABLISHED = "kv-peer-established";

type Headers = Readonly<Record<string, string | string[] | undefined>>;

export function nodeInfoHeaders(sent: NodeInfo | undefined): Record<string, string> {
  if (sent === undefined) return {};
  const { release, since, identity, directoryId, established, remembered, role, zone } = sent;
  return {
    [RELEASE]: release,
    [SINCE]: String(since),
    ...(identity !== undefined && { [IDENTITY]: identity }),
    ...(directoryId !== undefined && { [DIRECTORY]: directoryId }),
    ...(sent.acceptsDataLoss === true && { [ACCEPTS_DATA_LOSS]: "true" }),
    ...(sent.authentication !== undefined && { [AUTHENTICATION]: sent.authentication }),
    ...(zone !== undefined && { [ZONE]: zone }),
    ...(sent.ownAddress !== undefined && { [OWN_ADDRESS]: sent.ownAddress }),
    ...(sent.listen !== undefined && { [LISTEN]: addressText(sent.listen) }),
    ...(role !== undefined && { [ROLE]: role }),
    ...(remembered !== undefined && { [REMEMBERED]: remembered.join() }),
    ...(established !== undefined && { [ESTABLISHED]: String(established) }),
  };
}

/** Parses the peer's node info. Malformed fields are treated as absent. */
export function nodeInfoIn(headers: Headers): NodeInfo | undefined {
  const release = headers[RELEASE];
  const since = matching(headers[SINCE], /^\d{1,15}$/);
  const established = matching(headers[ESTABLISHED], /^(true|false)$/);
  if (!isRelease(release) || since === undefined) return undefined;
  return {
    release,
    since: Number(since),
    identity: matching(headers[IDENTITY], /^[0-9a-f]{16}$/),
    directoryId: matching(headers[DIRECTORY], /^[0-9a-f]{16}$/),
    ...(headers[ACCEPTS_DATA_LOSS] === "true" && { acceptsDataLoss: true }),
    authentication: parseAuthentication(headers[AUTHENTICATION]),
    zone: matching(headers[ZONE], /^[a-zA-Z0-9][\w.-]{0,62}$/),
    ownAddress: matching(headers[OWN_ADDRESS], /^\S{1,300}$/),
    listen: addressIn(headers[LISTEN]),
    ...(headers[ROLE] === "coordinator" && { role: "coordinator" }),
    remembered: matching(headers[REMEMBERED], /^[0-9a-f]{16}(,[0-9a-f]{16}){0,63}$/)?.split(","),
    ...(established !== undefined && { established: established === "true" }),
  };
}

function addressIn(sent: unknown): Address | undefined {
  const text = matching(sent, /^\S{1,300}$/);
  try {
    return text === undefined ? undefined : parseAddress(text);
  } catch {
    return undefined;
  }
}

function matching(sent: unknown, pattern: RegExp): string | undefined {
  return typeof sent === "string" && pattern.test(sent) ? sent : undefined;
}
