import { isLoopback } from "../../core/config/parse-config.ts";
import { shellWord } from "../output/quoting.ts";
import type { ClusterDirectory } from "./cluster-directory.ts";
import type { InventoryNode } from "./inventory.ts";

type Place = Pick<InventoryNode, "id" | "host" | "port">;

/** The flag of `kv install` for a node that has missed a stage of a rotation. */
export const FORCE_INSTALL = "--skip-check certificate,secret";

export function installStep(directory: ClusterDirectory, node: Place, ...flags: string[]): string {
  const { id, host } = node;
  const bundle = shellWord(directory.pathOf(id));
  if (isLoopback(node)) return `kv serve ${bundle} &`;
  const target = host.includes(":") ? `'[${host}]:'` : `${host}:`;
  // On RHEL, the PATH of sudo lacks /usr/local/bin, where npm installs kv.
  return `scp -r ${bundle} ${target} && ssh -t ${host} 'sudo env PATH="$PATH" kv install ${[id, ...flags].join(" ")}'`;
}

/** Gives a running node its changed bundle. A node on loopback runs from the one in this directory. */
export function updateStep(directory: ClusterDirectory, node: Place, ...flags: string[]): string {
  return isLoopback(node)
    ? `# ${node.id} loads its bundle within seconds.`
    : installStep(directory, node, ...flags);
}

export function restartStep(node: Place): string {
  if (isLoopback(node)) return `# Stop ${node.id}, and run \`kv serve\` on its bundle again.`;
  return `ssh -t ${node.host} sudo systemctl restart quorate`;
}

export function stepsText(summary: string, steps: readonly string[]): string {
  return `${summary} Next:\n${steps.map((step) => `  ${step}\n`).join("")}`;
}
