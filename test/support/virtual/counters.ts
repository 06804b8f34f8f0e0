import { KvError } from "../../../src/core/errors.ts";
import { suspendAwareClock } from "../../../src/node/io/suspend-aware-clock.ts";
import { Node } from "../../../src/node/wiring/node.ts";
import type { WriteResult } from "../../../src/ports/operations.ts";
import type { Program } from "../../../src/simulation/machine.ts";
import { VirtualCluster, type VirtualClusterOptions } from "./virtual-cluster.ts";

/** Three nodes with a strong bucket, and a key whose proposer is `n1`. */
export async function openCounters({
  windowMax,
  ...opts
}: VirtualClusterOptions & { readonly windowMax?: number } = {}) {
  const program: Program = {
    open: (options, modules) =>
      Node.open(options, {
        ...modules,
        // As in production, where a forward step of the wall clock looks like a suspend.
        clock: suspendAwareClock(modules.clock),
        ...(windowMax && { incrementWindowMax: windowMax }),
      }),
  };
  const cluster = await VirtualCluster.open({
    ...opts,
    bucket: { mode: "strong", ...opts.bucket },
    programs: { 1: program, 2: program, 3: program },
  });
  await cluster.untilFinalised();
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  return { cluster, n1, n2, n3, key: cluster.keyReplicatedOn(n1, n2, n3) };
}

/** The result of an increment, or its error code. */
export async function incrementOutcome(
  increment: Promise<WriteResult>,
): Promise<number | string | undefined> {
  try {
    return (await increment).counter;
  } catch (error) {
    if (error instanceof KvError) return error.code;
    throw error;
  }
}

export function incrementOutcomes(increments: readonly Promise<WriteResult>[]) {
  return Promise.all(increments.map(incrementOutcome));
}
