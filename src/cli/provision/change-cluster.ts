import type { Command } from "commander";
import { exposureWarnings } from "../../node/io/files/exposure.ts";
import { changeFile } from "../files/change-file.ts";
import { openClient } from "../open-client.ts";
import type { Output } from "../output/output.ts";
import { explicitFlags } from "../settings/apply.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import type { Shell } from "../shell.ts";
import { examine } from "../status/examine.ts";
import { DAYS_DEFAULT, issueCertificates, serversOf, type Server } from "./certificates.ts";
import { FILES, PRIVATE, type ClusterDirectory } from "./cluster-directory.ts";
import { refreshInitialUsers } from "./initial-users.ts";
import {
  asPeer,
  checkNodes,
  endpointOf,
  isMember,
  jsonText,
  readInventory,
  type Inventory,
  type Peer,
} from "./inventory.ts";
import { checkProfile, saveProfile } from "./operator-profile.ts";
import { writeServiceConfigs } from "./service-configs.ts";
import { checkSecrets, writeBundles } from "./write-bundles.ts";

const QUERY_TIMEOUT_MS = 3_000;

export interface Context {
  readonly directory: ClusterDirectory;
  readonly command: Command;
  readonly output: Output;
  readonly shell: Shell;
}

export interface Outcome {
  readonly inventory: Inventory;
  /** The `kv` command line that selects the cluster. */
  readonly kv: string;
  /** The paths of the configurations for nginx and Prometheus, if they have changed. */
  readonly configs: readonly string[];
}

/** Runs `change` under the inventory's lock, and saves the inventory last, so a call that failed can be repeated. */
export async function withInventory<T extends { readonly inventory: Inventory }>(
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

/** Edits the inventory, and updates everything that is derived from it. */
export function changeCluster(
  edit: (current: Inventory) => Inventory,
  context: Context,
): Promise<Outcome> {
  const { directory, command, output, shell } = context;
  return withInventory(directory, async (before) => {
    const { profile = before.profile } = command.optsWithGlobals<GlobalFlags>();
    const inventory = { ...edit(await withCurrentMembers(before, context)), profile };
    checkNodes(inventory.nodes);
    await checkProfile(directory, profile, shell.env);
    await checkSecrets(directory, inventory);
    const secrets = [FILES.caKey, FILES.secret, FILES.operatorToken];
    for (const text of exposureWarnings(secrets.map((name) => directory.pathOf(name))))
      await output.warn(text);
    const identityOf = ({ certFile, hosts }: Server): string => [certFile, ...hosts].join();
    const issued = new Set(serversOf(before).map(identityOf));
    const isDue = (server: Server): boolean => !issued.has(identityOf(server));
    await issueCertificates(directory, inventory, { days: DAYS_DEFAULT, isDue });
    await writeBundles(directory, inventory, before.nodes);
    const configs = await writeServiceConfigs(directory, inventory, output);
    const kv = await saveProfile(directory, inventory, { before: before.nodes, env: shell.env });
    return { inventory, kv, configs };
  });
}

/** `kv member` and `kv plan` do not know the directory, so the cluster is queried for what they have changed. */
async function withCurrentMembers(before: Inventory, context: Context): Promise<Inventory> {
  const { directory, command, output, shell } = context;
  const endpoints = before.nodes.map(endpointOf);
  await using client = await openClient({
    endpoints: endpoints.join(),
    ca: directory.pathOf(FILES.ca),
    tokenFile: String(
      explicitFlags(command).get("tokenFile") ?? directory.pathOf(FILES.operatorToken),
    ),
  });
  const options = { timeoutMs: QUERY_TIMEOUT_MS, signal: shell.signal };
  const reports = await Promise.all(endpoints.map((one) => examine(client, one, options)));
  // A ready node has a current configuration. Any other may be outdated, or know only its own --peers.
  const status = reports.find(({ state }) => state === "ready")?.status;
  await refreshInitialUsers(status ? client : undefined, context);
  if (!status) {
    // Without a quorum, a surviving member still knows which nodes have joined.
    const reported = reports.flatMap(({ status: one }) =>
      one && isMember(before, one.node) ? one.members : [],
    );
    const hasJoined = ({ id }: Peer): boolean =>
      !isMember(before, id) && reported.some((one) => one.id === id);
    const members = [...before.members, ...before.nodes.flatMap(asPeer).filter(hasJoined)];
    const ids = members.map(({ id }) => id).join(", ");
    const cause = reports.find(({ state }) => state !== "unreachable") ?? reports[0];
    await output.warn(
      `assuming that the members are ${ids}, because no node confirmed them (${cause?.endpoint}: ${cause?.reason ?? "not ready"})`,
    );
    return { ...before, members };
  }
  const members = status.members.map(({ id, zone, peerAddress }) => ({
    id,
    zone: zone ?? undefined,
    peerAddress,
  }));
  const left = before.nodes.filter(({ id }) => isMember(before, id) && !isMember({ members }, id));
  for (const { id } of left)
    await output.note(`${id} has left the cluster; ${directory.pathOf(id)} is no longer needed`);
  const nodes = before.nodes
    .filter((node) => !left.includes(node))
    .map((node) => ({ ...node, zone: (members.find(({ id }) => id === node.id) ?? node).zone }));
  return { ...before, members, nodes };
}
