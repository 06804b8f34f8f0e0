import type { ClusterStatus, KvClient } from "../../client/client.ts";
import { isOpen } from "../../health/access-problems.ts";
import { CliError, EXIT } from "../exit-code.ts";

// Restores and mirrors can copy protected data into a cluster that serves everybody.

interface ClusterAccess {
  readonly client: Pick<KvClient, "admin">;
  readonly endpoints: readonly string[];
  readonly signal: AbortSignal;
}

/** Whether any endpoint serves anonymous clients. @throws if none responds */
export async function isOpenCluster(access: ClusterAccess): Promise<boolean> {
  return (await statusesOf(access)).some(isOpen);
}

/**
 * A protected peer sends keys only to a site with credentials: a token, or the certificate with which its nodes serve TLS.
 *
 * @throws CliError if this site has such credentials and serves anonymous clients, or if no endpoint responds
 */
export async function checkMirrorExposure(
  peerUrls: readonly string[],
  access: ClusterAccess,
): Promise<void> {
  const statuses = await statusesOf(access);
  const hasTokens = statuses.some((status) => status.access.hasMirrorTokens === true);
  const mayUseCertificate = [peerUrls, access.endpoints].every((urls) =>
    urls.some((url) => /^https:/i.test(url)),
  );
  if (!statuses.some(isOpen) || !(hasTokens || mayUseCertificate)) return;
  const peer = hasTokens ? "needs a token" : "may require client certificates";
  throw new CliError(
    EXIT.conflict,
    `the other site ${peer}, but this one lets anyone who reaches it use the keys; no mirror was added`,
    "Give this cluster users first, with kv user import FILE --enable. If the keys may be open, add --allow-anonymous.",
  );
}

/** Of the endpoints that respond. @throws if none does */
async function statusesOf({
  client,
  endpoints,
  signal,
}: ClusterAccess): Promise<readonly ClusterStatus[]> {
  const queries = endpoints.map((endpoint) => client.admin.cluster(endpoint, { signal }));
  const ends = await Promise.allSettled(queries);
  const statuses = ends.flatMap((end) => (end.status === "fulfilled" ? [end.value] : []));
  return statuses.length > 0 ? statuses : Promise.all(queries);
}
