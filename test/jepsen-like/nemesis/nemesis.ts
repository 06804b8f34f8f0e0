import {
  FaultScheduler,
  TIMING,
  type SchedulerModules,
} from "../../../src/test-bench/nemesis/scheduler.ts";
import type { DisruptionWatch } from "../../../src/test-bench/drivers/quorate-disruption.ts";
import type { ClusterNode } from "../../support/processes/cluster-node.ts";
import type { ActiveFault, Fault, FaultContext } from "./fault.ts";

/** The faults that must show in the status of the nodes. */
const DISRUPTING = /^(partition|kill|pause|power)\b/;

/** Schedules faults on a cluster that the harness has started. */
export class Nemesis extends FaultScheduler<ActiveFault> {
  constructor(
    faults: readonly Fault[],
    context: FaultContext,
    {
      watch,
      ...modules
    }: Omit<SchedulerModules, "rng"> & { readonly watch: Pick<DisruptionWatch, "isDisrupted"> },
  ) {
    const scheduled = faults.map((fault) => ({
      name: fault.name,
      aloneMs: fault.aloneMs,
      async begin() {
        // A cluster that is still recovering from the previous fault need not tolerate another.
        if (fault.tolerance !== undefined) await context.isHealthy();
        const active = await fault.begin(context);
        return DISRUPTING.test(fault.name)
          ? { ...active, isVisible: () => watch.isDisrupted([]) }
          : active;
      },
    }));
    super(
      { ...TIMING, faults: scheduled, end: (active) => end(active, context) },
      { ...modules, rng: context.rng },
    );
  }
}

async function end(faults: readonly ActiveFault[], context: FaultContext): Promise<void> {
  for (const active of faults.toReversed()) await active.end();
  const down = new Set(faults.flatMap((active) => active.down ?? []));
  // A fault that corrupted a database restarts its node itself.
  const intact = [...down].filter(({ mayExit }) => !mayExit);
  await Promise.all(intact.map((node) => restart(node, context)));
  for (const active of faults) await active.recovered?.();
}

async function restart(node: ClusterNode, { unjoinedNodes }: FaultContext): Promise<void> {
  if (!unjoinedNodes.has(node)) return node.restart();
  await node.stop();
  node.start();
}
