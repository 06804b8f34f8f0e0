import type { KvClient } from "../../client/client.ts";
import { exposureWarnings } from "../../node/io/files/exposure.ts";
import { changeFile } from "../files/change-file.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import { fallbackOf } from "../users/tokens.ts";
import {
  checkCaFile,
  DAYS_DEFAULT,
  issueCertificates,
  serversOf,
  type Server,
} from "./certificates.ts";
import { FILES, PRIVATE, type ClusterDirectory } from "./cluster-directory.ts";
import { openClusterClient, queryCluster, type ClusterState } from "./cluster-state.ts";
import type { Context } from "./context.ts";
import { refreshInitialUsers } from "./initial-users.ts";
import { checkNodes, jsonText, readInventory, type Inventory } from "./inventory.ts";
import { checkProfile, saveProfile } from "./operator-profile.ts";
import { writeServiceConfigs } from "./service-configs.ts";
import { checkSecrets, isSamePlace, writeBundles, writeRevisions } from "./write-bundles.ts";

export interface Outcome {
  readonly inventory: Inventory;
  /** The `kv` command line that selects the cluster. */
  readonly kv: string;
  /** The paths of the configurations for nginx and Prometheus, if they have changed. */
  readonly configs: readonly string[];
}

/** Runs `change` under the inventory's lock, and saves the inventory last, so a call that failed can be repeated. */
async function withInventory<T extends { readonly inventory: Inventory }>(
  directory: ClusterDirectory,
  change: (before: Inventory) => Promise<T>,
): Promise<T> {
  // Taking the lock would create a mistyped directory.
  await readInventory(directory);
  let result: Promise<T> | undefined;
  const once = (): Promise<T> => (result ??= readInventory(directory).then(change));
  const save = async (): Promise<string> => jsonText((await once()).inventory);
  await changeFile(directory.pathOf(FILES.inventory), save, PRIVATE).catch(
    async (error: unknown) => {
      // `changeFile` reports an error of the change as a failure to write.
      await result;
      throw error;
    },
  );
  return once();
}

/**
 * Brings the inventory up to date with the cluster, edits it, and updates everything that is derived from it.
 * @param renewalDays renews all certificates. That neither reads nor changes a profile, because a cron job may run it.
 */
export function changeCluster(
  edit: (current: ClusterState, client: KvClient) => Promise<Inventory> | Inventory,
  context: Context,
  { renewalDays }: { readonly renewalDays?: number } = {},
): Promise<Outcome & { readonly state: ClusterState }> {
  const { directory, command, output, shell } = context;
  return withInventory(directory, async (before) => {
    const isRenewal = renewalDays !== undefined;
    const { profile = before.profile } = isRenewal ? {} : command.optsWithGlobals<GlobalFlags>();
    if (!isRenewal) await checkProfile(directory, profile, shell.env);
    // A renewal needs no secret, which may be kept in a vault. The bundles then keep theirs.
    if (!isRenewal || directory.has(FILES.secret)) await checkSecrets(directory, before);
    const secrets = [FILES.caKey, FILES.secret, FILES.operatorToken];
    for (const text of exposureWarnings(secrets.map((name) => directory.pathOf(name))))
      await output.warn(text);
    await using client = await openClusterClient(before, context);
    const state = await queryCluster(client, before, context);
    const inventory = { ...(await edit(state, client)), profile };
    checkNodes(inventory.nodes);
    const savesFallback =
      command.getOptionValue("tokenFallback") === true ||
      directory.has(fallbackOf(FILES.operatorToken));
    await refreshInitialUsers(state.snapshot && client, context, { savesFallback });
    const identityOf = ({ certFile, hosts }: Server): string => [certFile, ...hosts].join();
    const issued = new Set(serversOf(state.inventory).map(identityOf));
    // A node that moves gets a later certificate, by which other copies of the directory can tell.
    const moved = inventory.nodes.filter(
      (node) => !state.inventory.nodes.some((old) => isSamePlace(old, node)),
    );
    // nginx has no certificate in a rebuilt directory, and gets one when the new CA may sign.
    const isDue = (server: Server): boolean =>
      isRenewal ||
      (!issued.has(identityOf(server)) && (server.isClient || directory.has(server.certFile)));
    const outdated = [...state.ahead, ...moved.map(({ id }) => id)];
    await issueCertificates(directory, inventory, {
      days: renewalDays ?? DAYS_DEFAULT,
      isDue,
      outdated,
    });
    await checkCaFile(directory, inventory);
    await writeBundles(directory, inventory, before.nodes);
    // The bundles may have a revoked token and former peers, so they must not outrank the installed ones.
    if (!state.isTokenRejected)
      await writeRevisions(directory, inventory, state.snapshot ? "current" : "unconfirmed");
    const configs = await writeServiceConfigs(directory, inventory, output);
    const kv = isRenewal
      ? "kv"
      : await saveProfile(directory, inventory, { before, env: shell.env });
    return { inventory, kv, configs, state };
  });
}
