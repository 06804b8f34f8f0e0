import { resolve } from "node:path";
import { parseAddress } from "../../core/address.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { shellWord } from "../output/quoting.ts";
import type { Env } from "../settings/effective.ts";
import { NO_PROFILE, ProfileFile } from "../settings/profile-file.ts";
import { isProfileName } from "../settings/profiles.ts";
import { listOf, type SettingName } from "../settings/table.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import { endpointOf, type Inventory, type InventoryNode } from "./inventory.ts";
import { PEER_PORT_OFFSET } from "./node-arguments.ts";

/** These take precedence over the default profile. */
const VARIABLES = ["KV_PROFILE", "KV_ENDPOINTS", "KV_CA", "KV_TOKEN_FILE"];

/**
 * @returns whether the profile exists
 * @throws CliError unless the name is free, or that profile uses this directory's CA
 */
export async function checkProfile(
  directory: ClusterDirectory,
  name: string,
  env: Env,
): Promise<boolean> {
  const advice = "Choose another name with --profile NAME";
  if (!isProfileName(name) || name === NO_PROFILE)
    throw new CliError(EXIT.usage, `'${name}' cannot be the name of a profile`, `${advice}.`);
  const existing = (await ProfileFile.of(env)?.read())?.profiles.get(name);
  const ca = resolve(directory.pathOf(FILES.ca));
  if (existing === undefined || existing.get("ca") === ca) return existing !== undefined;
  throw new CliError(
    EXIT.usage,
    `the profile '${name}' already exists, and does not use ${ca}`,
    `${advice}, or remove it with \`kv profile rm ${name}\`.`,
  );
}

/**
 * Saves the profile. With `before`, an existing one only gains and loses the endpoints that have changed since.
 * @returns the `kv` command line that selects the cluster
 */
export async function saveProfile(
  directory: ClusterDirectory,
  { profile: name, nodes }: Inventory,
  { before, env }: { readonly before?: Inventory; readonly env: Env },
): Promise<string> {
  const now = nodes.map(endpointOf);
  const ca = resolve(directory.pathOf(FILES.ca));
  const token = resolve(directory.pathOf(FILES.operatorToken));
  const file = ProfileFile.of(env);
  if (file === undefined)
    return ["kv", "-e", now.join(), "--ca", ca, "--token-file", token].map(shellWord).join(" ");
  const earlier = await file.read();
  if (earlier.current !== undefined && !earlier.profiles.has(name)) await file.setCandidate(name);
  await file.change(({ current, profiles }) => {
    const old = before && profiles.get(name);
    const was = old && [...before.nodes.map(endpointOf), ...replacedEndpoints(before, nodes)];
    const kept = listOf(old?.get("endpoints") ?? "").filter(
      (one) => now.includes(one) || !was?.includes(one),
    );
    const endpoints = [...new Set([...kept, ...now.filter((one) => !was?.includes(one))])];
    const texts = new Map<SettingName, string>(
      old ?? [
        ["ca", ca],
        ["tokenFile", token],
      ],
    );
    texts.set("endpoints", endpoints.join() || now.join());
    return {
      current: old ? current : (current ?? name),
      profiles: new Map([...profiles, [name, texts]]),
    };
  });
  const isDefault = (await file.read()).current === name && !VARIABLES.some((one) => env[one]);
  return isDefault ? "kv" : `kv --profile ${name}`;
}

/**
 * A profile outlasts a lost directory, so it may list a dead member that the rebuilt one has no bundle for. Only that
 * member's peer address is known. Its client port was probably the default for it, or that of another node.
 */
function replacedEndpoints(before: Inventory, nodes: readonly InventoryNode[]): readonly string[] {
  const hasBundle = (id: string, among: typeof nodes): boolean => among.some((it) => it.id === id);
  return before.members
    .filter(({ id }) => !hasBundle(id, before.nodes) && hasBundle(id, nodes))
    .flatMap(({ peerAddress }) => {
      const { host, port: peerPort } = parseAddress(peerAddress);
      const ports = [peerPort - PEER_PORT_OFFSET, ...nodes.map(({ port }) => port)];
      return ports.map((port) => endpointOf({ host, port }));
    })
    .filter((endpoint) => !nodes.map(endpointOf).includes(endpoint));
}
