import { isLoopback } from "../../core/config/parse-config.ts";
import { shellWord } from "../output/quoting.ts";
import type { ClusterDirectory } from "./cluster-directory.ts";
import type { InventoryNode } from "./inventory.ts";

/** The command line that starts a node from its bundle. */
export function installStep(directory: ClusterDirectory, node: InventoryNode): string {
  const { id, host } = node;
  const bundle = shellWord(directory.pathOf(id));
  if (isLoopback(node)) return `kv serve ${bundle} &`;
  const target = host.includes(":") ? `'[${host}]:'` : `${host}:`;
  // On RHEL, the PATH of sudo lacks /usr/local/bin, where npm installs kv.
  return `scp -r ${bundle} ${target} && ssh -t ${host} 'sudo env PATH="$PATH" kv install ${id}'`;
}

export function stepsText(summary: string, steps: readonly string[]): string {
  return `${summary} Next:\n${steps.map((step) => `  ${step}\n`).join("")}`;
}
