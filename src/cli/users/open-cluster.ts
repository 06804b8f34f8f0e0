import type { ClusterStatus, KvClient } from "../../client/client.ts";
import { isOpen, openSiteNotes } from "../../health/access-problems.ts";
import type { Output } from "../output/output.ts";

// Neither backups nor mirrors carry users, so they can copy protected data into a cluster that serves everybody.

interface ClusterAccess {
  readonly client: Pick<KvClient, "admin">;
  readonly endpoints: readonly string[];
  readonly signal: AbortSignal;
}

/** @param hadUsers undefined if the backup does not say */
export async function warnOfOpenRestore(
  hadUsers: boolean | undefined,
  access: ClusterAccess,
  output: Output,
): Promise<void> {
  const status = hadUsers === false ? undefined : await firstStatus(access);
  if (status === undefined || !isOpen(status)) return;
  await output.warn(
    `the backup's cluster ${hadUsers === true ? "had" : "may have had"} users, but this one has none, so anyone who reaches it can read and write the restored keys: run \`kv user import FILE --enable\``,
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
