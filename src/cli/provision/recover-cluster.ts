// Rebuilds a lost directory on a member's machine, from its bundle and from what the other nodes report.
import { lchown, readdir } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import type { KvClient } from "../../client/client.ts";
import { parseStoredUsers } from "../../core/access/stored-users.ts";
import { usersJson, type Users } from "../../core/access/users.ts";
import type { Config } from "../../core/config/config.ts";
import { UNUSED_BY_COORDINATORS } from "../../core/config/parse-config.ts";
import { messageOf } from "../../core/errors.ts";
import { parseNodeId } from "../../core/ids.ts";
import { openSecret } from "../../node/io/files/open-secret.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { readText } from "../files/read-text.ts";
import { textOf, variablesOf } from "../install/installation.ts";
import { freshSnapshot } from "../member/ok-to-stop.ts";
import { openClient } from "../open-client.ts";
import { parseConfigFile, parseServeOptions } from "../serve-options.ts";
import { examine } from "../status/examine.ts";
import { newToken } from "../../client/user-admin.ts";
import { readUsers } from "../users/user-store.ts";
import { BUNDLE_FILES, bundleOptions, PROXY_FILE } from "./bundle.ts";
import { addNextCa } from "./certificates.ts";
import type { Context } from "./context.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import { adopt, credentialsIn } from "./cluster-state.ts";
import { buildDirectory, writeDerivedFiles, writeTokens } from "./create-cluster.ts";
import { checkNodes, jsonText, PROXY_DEFAULT, type Inventory } from "./inventory.ts";
import { parseHost, parsePort } from "./node-arguments.ts";
import type { Loss } from "./rotation-plan.ts";

const READY_TIMEOUT_MS = 30_000;
const POLL_MS = 250;
/** A change of the users may have to wait for the configuration lease of an unreachable node. */
const CHANGE_TIMEOUT_MS = 40_000;
const OWN_OPTIONS = ["id", "role", "listen", "peerListen", "peers"];

interface Wanted {
  readonly profile?: string | undefined;
  /** Further hosts of nginx. */
  readonly proxy?: readonly string[] | undefined;
  readonly proxyPort?: number | undefined;
}

/** The new CA signs nothing yet: `kv rotate` makes the nodes trust it first. Until then they keep their certificates. */
export async function recoverCluster(
  source: string,
  wanted: Wanted,
  context: Context,
): Promise<Inventory> {
  const { output, shell } = context;
  const env = variablesOf(textOf(source, "quorate.env") ?? "");
  const config = parseServeOptions({ flags: new Map(), env, file: await bundleOptions(source) });
  const name = config.clusterId;
  return buildDirectory(context, async (draft) => {
    const [secret, former] = (await openSecret(config)).accepted;
    await draft.write(FILES.secret, `${secret}\n`);
    if (former !== undefined) await draft.write(FILES.formerSecret, `${former}\n`);
    await draft.write(FILES.ca, await readText(config.tlsCa ?? join(source, FILES.ca)));
    await using access = await temporaryAccess(config, draft, shell.signal);
    const { client, endpoint } = access;
    const snapshot = await freshSnapshot(client, [endpoint], shell.signal);
    const { profile = name } = wanted;
    const proxy = proxyOf(source, wanted);
    const empty: Inventory = { version: 1, name, profile, nodes: [], members: [], proxy };
    const { inventory: found } = await adopt(empty, snapshot, context, draft);
    if (found.nodes.length === 0)
      throw new CliError(
        EXIT.conflict,
        "no node reports its certificate",
        "Check that the nodes are up and use TLS.",
      );
    checkNodes(found.nodes);
    await addNextCa(draft, name);
    await copyOptions(source, found, draft);

    const { revision, users } = parseStoredUsers(await client.admin.exportUsers());
    const inventory = { ...found, loss: await lossOf(source, users, draft) };
    const free = (base: string, number = 1): string => {
      const user = number === 1 ? base : `${base}-${number}`;
      return users.has(user) ? free(base, number + 1) : user;
    };
    const added = await writeTokens(draft, {
      operator: free("operator"),
      prometheus: free("prometheus"),
    });
    await writeDerivedFiles(draft, inventory, output);
    await giveToCaller(draft.path, shell.env);
    // The only change to the cluster comes last, so that an earlier failure leaves nothing behind.
    if (users.size === 0)
      await output.warn(
        "the nodes use a users file: add the users in initial-users.json to it, and remove those of the lost tokens",
      );
    else {
      const change = { revision, users: { ...usersJson(users), ...added } };
      await client.admin.replaceUsers(change, { timeoutMs: CHANGE_TIMEOUT_MS });
    }
    return inventory;
  });
}

function proxyOf(source: string, { proxy: added = [], proxyPort }: Wanted): Inventory["proxy"] {
  const text = textOf(source, PROXY_FILE) ?? jsonText(PROXY_DEFAULT);
  try {
    const { hosts, port } = JSON.parse(text) as Inventory["proxy"];
    return {
      hosts: [...new Set([...hosts.map(parseHost), ...added])],
      port: proxyPort ?? parsePort(String(port)),
    };
  } catch (error) {
    const message = `${join(source, PROXY_FILE)} is damaged: ${messageOf(error)}`;
    throw new CliError(EXIT.usage, message, "Delete it, and pass --proxy and --proxy-port.");
  }
}

/** The lost tokens keep working for now, because others may use copies of them. */
async function lossOf(source: string, users: Users, draft: ClusterDirectory): Promise<Loss> {
  const [secret = ""] = (await credentialsIn(draft)).secrets;
  // A bundle's initial users are those whose tokens were in the directory, under whatever name.
  const initial = await readUsers(join(source, BUNDLE_FILES.initialUsers), { mayBeMissing: true });
  const lost = [...users.values()].flatMap(({ name, tokenSha256 }) =>
    tokenSha256 !== undefined && (initial.has(name) || /^(operator|prometheus)(-\d+)?$/.test(name))
      ? { name, tokenSha256 }
      : [],
  );
  return { secret, users: lost, isTheft: false };
}

/**
 * Runs a coordinator-only node on loopback, with one operator of its own. That grants nothing new: the secret and a
 * node's key already give access to everything through the peer port. No member has to restart.
 */
async function temporaryAccess(
  member: Config,
  draft: ClusterDirectory,
  signal: AbortSignal,
): Promise<AsyncDisposable & { readonly client: KvClient; readonly endpoint: string }> {
  const { token, tokenSha256 } = newToken();
  const usersFile = "recovery-users.json";
  await draft.write(
    usersFile,
    jsonText({ users: { recovery: { role: "operator", tokenSha256 } } }),
  );
  const { startNode } = await import("../../node/main.ts");
  const node = await startNode({
    ...member,
    id: parseNodeId("recovery"),
    role: "coordinator",
    workers: 0,
    listen: { host: "127.0.0.1", port: 0 },
    users: draft.pathOf(usersFile),
    tlsClients: "any",
    logLevel: "error",
  });
  const endpoint = `https://localhost:${node.clientAddress.port}`;
  const close = async (client?: KvClient): Promise<void> => {
    await client?.close();
    await node.stop();
    await draft.remove(usersFile);
  };
  let client: KvClient | undefined;
  try {
    client = await openClient({ endpoints: endpoint, ca: member.tlsCa }, { token });
    const deadline = performance.now() + READY_TIMEOUT_MS;
    for (; ; await sleep(POLL_MS, undefined, { signal })) {
      const { state, reason } = await examine(client, endpoint, { signal });
      if (state === "ready")
        return { client, endpoint, [Symbol.asyncDispose]: () => close(client) };
      if (state !== "refused" && performance.now() < deadline) continue;
      throw new CliError(
        EXIT.unreachable,
        `cannot join the cluster with the files of ${member.id}: ${reason}`,
        "Run this on a running member's machine, while most members are up. See docs/operate/disaster-recovery.md.",
      );
    }
  } catch (error) {
    await close(client);
    throw error;
  }
}

/** Only this machine's node.json can be read, so its further options stand in for those of the other nodes. */
async function copyOptions(
  source: string,
  { nodes }: Inventory,
  draft: ClusterDirectory,
): Promise<void> {
  const path = join(source, BUNDLE_FILES.config);
  const options = [...parseConfigFile(await readText(path), path)];
  for (const { id, peerPort } of nodes) {
    const dropped = [...OWN_OPTIONS, ...(peerPort === undefined ? UNUSED_BY_COORDINATORS : [])];
    const kept = options.filter(([option]) => !dropped.includes(option));
    await draft.write(join(id, BUNDLE_FILES.config), jsonText(Object.fromEntries(kept)));
  }
}

/** After `sudo`, the caller must be able to copy the directory away. */
async function giveToCaller(
  path: string,
  { SUDO_UID, SUDO_GID }: Context["shell"]["env"],
): Promise<void> {
  if (process.getuid?.() !== 0 || SUDO_UID === undefined || SUDO_GID === undefined) return;
  for (const name of [...(await readdir(path, { recursive: true })), "."])
    await lchown(join(path, name), Number(SUDO_UID), Number(SUDO_GID));
}
