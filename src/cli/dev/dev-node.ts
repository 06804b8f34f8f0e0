import { writeFileSync } from "node:fs";
import { readFile, rm, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { addressText, type Address } from "../../core/address.ts";
import type { OptionName } from "../../core/config/config.ts";
import type { DevDirectory, DevIdentity } from "./dev-directory.ts";
import { commandOf } from "./process-command.ts";

/** The distance from a node's client port to its peer port. */
export const PEER_PORT_OFFSET = 100;
/** Fewer than the distance between the two port ranges, and about as many as one machine can run. */
export const NODES_MAX = 50;
export const HOST = "127.0.0.1";

/** One node of a `kv dev` cluster: where it listens and which files are its own. */
export interface DevNode {
  readonly id: string;
  readonly url: string;
  readonly listen: Address;
  /** undefined for a coordinator-only node. */
  readonly member:
    | { readonly peerListen: Address; readonly dataFolder: string; readonly workers?: string }
    | undefined;
  /** All options of the node, so that `kv serve --config` starts it alone. */
  readonly configFile: string;
  readonly logFile: string;
  readonly pidFile: string;
}

/** Lists the members first; the coordinator-only nodes get the following ports. */
export function planNodes(
  directory: DevDirectory,
  {
    coordinators,
    nodes,
    port,
    workers,
  }: { coordinators: number; nodes: number; port: number; workers?: string | undefined },
): readonly DevNode[] {
  return Array.from({ length: nodes + coordinators }, (_, index) => {
    const isMember = index < nodes;
    const id = isMember ? `n${index + 1}` : `c${index - nodes + 1}`;
    const listen = { host: HOST, port: port + index };
    const peerListen = { host: HOST, port: port + PEER_PORT_OFFSET + index };
    return {
      id,
      url: `http://${addressText(listen)}`,
      listen,
      member: isMember
        ? { peerListen, dataFolder: join(directory.path, id), ...(workers && { workers }) }
        : undefined,
      configFile: join(directory.path, `${id}.json`),
      logFile: join(directory.path, `${id}.log`),
      pidFile: join(directory.path, `${id}.pid`),
    };
  });
}

/**
 * Written at each start, because the ports may have changed.
 *
 * @param dial the address of a member in a node's peer list, given the address on which the member listens
 */
export async function writeConfigs(
  nodes: readonly DevNode[],
  directory: DevDirectory,
  { clusterId }: DevIdentity,
  dial = (_from: string, _to: string, address: string): string => address,
): Promise<void> {
  for (const { configFile, id, listen, member, pidFile } of nodes) {
    const peers = nodes
      .flatMap((to) =>
        to.member ? [`${to.id}=${dial(id, to.id, addressText(to.member.peerListen))}`] : [],
      )
      .join(",");
    const own: Partial<Record<OptionName, string>> =
      member === undefined
        ? { role: "coordinator" }
        : {
            peerListen: addressText(member.peerListen),
            data: member.dataFolder,
            ...(member.workers && { workers: member.workers }),
          };
    const config: Partial<Record<OptionName, string>> = {
      id,
      ...own,
      listen: addressText(listen),
      peers,
      clusterId,
      secretFile: directory.secretFile,
      pidFile,
    };
    await writeFile(configFile, `${JSON.stringify(config, null, 2)}\n`);
  }
}

/**
 * The process that a pid file names, if it still is that node. After a crash the id may belong to any
 * process, so the command line is compared too, and no process is ever killed because of this file.
 */
export async function leftoverOf(node: DevNode): Promise<number | undefined> {
  const pid = await pidIn(node);
  return commandOf(pid)?.includes(node.configFile) === true ? pid : undefined;
}

/** The pid of a node started by hand with its config file. Matches the base name, because the typed path may differ. */
export async function startedByHand(node: DevNode): Promise<number | undefined> {
  const pid = await pidIn(node);
  return commandOf(pid)?.includes(basename(node.configFile)) === true ? pid : undefined;
}

async function pidIn({ pidFile }: DevNode): Promise<number> {
  const text = await readFile(pidFile, "utf8").catch(() => "");
  return Number(text.trim());
}

/** Written right after the spawn, so that a starting node can be found too. The node writes the same once it has started. */
export function writePid({ pidFile }: DevNode, pid: number): void {
  writeFileSync(pidFile, `${pid}\n`);
}

/** Removes the pid file of a node that could not do so itself, unless another process has taken its place. */
export async function removePid(node: DevNode, pid: number | undefined): Promise<void> {
  if ((await pidIn(node)) === pid) await rm(node.pidFile, { force: true });
}
