import { createHash } from "node:crypto";
import { isIP } from "node:net";
import { join } from "node:path";
import { addressText } from "../../core/address.ts";
import { ROTATION_COMPLETE } from "../../core/config/config.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { parseConfigFile } from "../serve-options.ts";
import { BUNDLE_FILES, PROXY_FILE, REVISION_FILE, revisionOf } from "./bundle.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import {
  jsonText,
  peersOf,
  PROXY_DEFAULT,
  type Inventory,
  type InventoryNode,
} from "./inventory.ts";

/** A bundle's secret is replaced only if it stays as the former one. Otherwise its last copy could be lost. */
export async function checkSecrets(
  directory: ClusterDirectory,
  { nodes }: Inventory,
): Promise<void> {
  const path = directory.pathOf(FILES.secret);
  const current = (await directory.read(FILES.secret)).trim();
  if (current === "") throw new CliError(EXIT.usage, `${path} is empty`);
  const former = (await directory.readOptional(FILES.formerSecret))?.trim();
  if (former === current)
    throw new CliError(
      EXIT.usage,
      `${path} is also the former secret`,
      `Delete ${directory.pathOf(FILES.formerSecret)}.`,
    );
  for (const { id } of nodes) {
    const own = (await directory.readOptional(join(id, FILES.secret)))?.trim() ?? current;
    if (own === current || own === former) continue;
    throw new CliError(
      EXIT.usage,
      `the secret in the bundle of ${id} differs from ${path}`,
      `Put the newer one in ${path}, and the older one in ${directory.pathOf(FILES.formerSecret)}.`,
    );
  }
}

/** Writes all but the certificates and the revision. In node.json, only `peers` and the addresses of a node that has moved change. */
export async function writeBundles(
  directory: ClusterDirectory,
  inventory: Inventory,
  before: readonly InventoryNode[],
): Promise<void> {
  const isRotating = directory.has(FILES.formerSecret);
  const shared = [
    ...(isRotating ? [FILES.formerSecret] : []),
    ...(directory.has(FILES.secret) ? [FILES.secret] : []),
    FILES.ca,
    FILES.initialUsers,
  ];
  for (const node of inventory.nodes) {
    for (const name of shared)
      await directory.write(join(node.id, name), await directory.read(name));
    // Overwritten rather than deleted: `scp -r` onto an earlier copy of the bundle would leave the old secret in use.
    const former = join(node.id, FILES.formerSecret);
    if (!isRotating && directory.has(former))
      await directory.write(former, `${ROTATION_COMPLETE}\n`);
    const [proxyFile, proxy] = [join(node.id, PROXY_FILE), jsonText(inventory.proxy)];
    if (proxy !== jsonText(PROXY_DEFAULT) || directory.has(proxyFile))
      await directory.write(proxyFile, proxy);
    const file = join(node.id, BUNDLE_FILES.config);
    const kept = parseConfigFile(
      (await directory.readOptional(file)) ?? "{}",
      directory.pathOf(file),
    );
    const own = ownOptions(node);
    const hasMoved = !before.some((old) => isSamePlace(old, node));
    const options = {
      ...own,
      clusterId: inventory.name,
      ...Object.fromEntries(kept),
      ...(hasMoved && own),
    };
    await directory.write(file, jsonText({ ...options, peers: peersOf(inventory, node) }));
  }
}

export async function writeRevisions(
  directory: ClusterDirectory,
  { nodes }: Inventory,
  source: "current" | "unconfirmed" = "current",
): Promise<void> {
  for (const { id } of nodes) await writeRevision(directory, id, source);
}

/**
 * The revision rises with each change, also if the clock goes back, so that `kv install` can refuse an earlier copy.
 * If no node has confirmed the directory, it rises by only 1 ms. Last year's directory could otherwise outrank the
 * installed bundles during an outage, and bring back a revoked token.
 */
async function writeRevision(
  directory: ClusterDirectory,
  id: string,
  source: "current" | "unconfirmed",
): Promise<void> {
  const hash = createHash("sha256");
  for (const name of [FILES.formerSecret, ...Object.values(BUNDLE_FILES)])
    hash.update(`${await directory.readOptional(join(id, name))}\0`);
  const checksum = hash.digest("hex").slice(0, 16);
  const old = await directory.readOptional(join(id, REVISION_FILE));
  const isCurrent = source === "current";
  if (old?.includes(isCurrent ? `${checksum} current` : checksum) === true) return;
  const revision = new Date(
    Math.max(isCurrent ? Date.now() : 0, revisionOf(old) + 1),
  ).toISOString();
  await directory.write(join(id, REVISION_FILE), `${revision} ${checksum} ${source}\n`);
}

export function isSamePlace(a: InventoryNode, b: InventoryNode): boolean {
  return jsonText(ownOptions(a)) === jsonText(ownOptions(b));
}

/** On its own machine, a name often resolves to a loopback address such as 127.0.1.1, which no peer could reach. */
export function defaultBind(host: string): string {
  return isIP(host) !== 0 || host === "localhost" ? host : "0.0.0.0";
}

function ownOptions({ id, host, port, peerPort, bind }: InventoryNode): Record<string, string> {
  const local = bind ?? defaultBind(host);
  const listen = addressText({ host: local, port });
  if (peerPort === undefined) return { id, role: "coordinator", listen };
  return { id, listen, peerListen: addressText({ host: local, port: peerPort }) };
}
