import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { addressText, type Address } from "../../core/address.ts";
import { KvError } from "../../core/errors.ts";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { holderOf } from "../../node/io/listen.ts";
import { STOP_TIMEOUT_MS } from "../../test-bench/nemesis/local-node.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { Output } from "../output/output.ts";
import { busyAddresses, listenError } from "./busy-addresses.ts";
import { leftoverOf, type DevNode } from "./dev-node.ts";

const POLL_MS = 100;

/** Waits for the nodes of a crashed run to stop. Throws if they keep running, or another process uses their ports. */
export async function refuseOccupied(
  nodes: readonly DevNode[],
  { output, signal }: { output: Output; signal: AbortSignal },
): Promise<void> {
  const deadline = performance.now() + STOP_TIMEOUT_MS;
  for (const node of nodes) {
    let pid = await leftoverOf(node);
    if (pid !== undefined) {
      await output.note(`waiting for ${node.id} of an earlier run, process ${pid}, to stop`);
      resume(pid);
    }
    for (; pid !== undefined; pid = await leftoverOf(node)) {
      if (performance.now() > deadline) {
        throw new CliError(
          EXIT.internal,
          `${node.id} of an earlier run still runs as process ${pid}`,
          `Stop it first: kill ${pid}`,
        );
      }
      await sleep(POLL_MS, undefined, { signal });
    }
  }
  const occupied = await occupiedOf(nodes);
  if (occupied !== undefined) {
    throw new KvError("address-in-use", `${occupied}; choose another --port, or stop it`);
  }
}

/** Addresses of the nodes on which they could not listen now, and why; undefined: all are free. */
export function occupiedOf(nodes: readonly DevNode[]): Promise<string | undefined> {
  return whyBusy(addressesOf(nodes));
}

export async function whyBusy(addresses: readonly Address[]): Promise<string | undefined> {
  const busy = await busyAddresses(addresses);
  const [first] = busy;
  if (first === undefined) return undefined;
  const error = await listenError(first);
  // For example, EACCES for a port below 1024.
  const isRefused = error !== undefined && !hasErrno(error, "EADDRINUSE");
  return `${busy.map(addressText).join(", ")}: ${isRefused ? error.message : await holderOf(first)}`;
}

export function addressesOf(nodes: readonly DevNode[]): readonly Address[] {
  return nodes.flatMap(({ listen, member }) => (member ? [listen, member.peerListen] : [listen]));
}

/** A node that was paused when its `kv dev` crashed must run again to notice that and stop. */
function resume(pid: number): void {
  try {
    process.kill(pid, "SIGCONT");
  } catch {
    // It has just stopped.
  }
}
