import type { ClusterStatus, KvClient } from "../../client/client.ts";
import { isOpen, openSiteNotes } from "../../health/access-problems.ts";
import type { Manifest } from "../backup/manifest.ts";
import type { Output } from "../output/output.ts";

// Restores and mirrors can copy protected data into a cluster that serves everybody.

interface ClusterAccess {
  readonly client: Pick<KvClient, "admin">;
  readonly endpoints: readonly string[];
  readonly signal: AbortSignal;
}

export async function warnOfOpenRestore(
  { hadUsers, users }: Pick<Manifest, "hadUsers" | "users">,
  access: ClusterAccess,
  output: Output,
): Promise<void> {
  const status = hadUsers === false ? undefined : await firstStatus(access);
  if (status === undefined || !isOpen(status)) return;
  const advice = users ? "add --include-users --enable" : "run `kv user import FILE --enable`";
  await output.warn(
    `the backup's cluster ${hadUsers === true ? "had" : "may have had"} users, but this one has none, so anyone who reaches it can read and write the restored keys: ${advice}`,
  );
}

export async function warnOfOpenSite(access: ClusterAccess, output: Output): Promise<void> {
  const status = await firstStatus(access);
  for (const note of openSiteNotes(status === undefined ? [] : [status])) await output.warn(note);
}

/** @returns undefined if no node responds, which the command itself reports */
function firstStatus({
  client,
  endpoints,
  signal,
}: ClusterAccess): Promise<ClusterStatus | undefined> {
  const queries = endpoints.map((endpoint) => client.admin.cluster(endpoint, { signal }));
  return Promise.any(queries).catch(() => undefined);
}
