import { TIMING, type Schedule } from "../../../src/test-bench/nemesis/scheduler.ts";
import type { DisruptionWatch } from "../../../src/test-bench/drivers/quorate-disruption.ts";
import { endFaults, type ActiveLocalFault } from "../../../src/test-bench/nemesis/local-faults.ts";
import type { LocalNode } from "../../../src/test-bench/nemesis/local-node.ts";
import type { Fault, FaultContext } from "./fault.ts";

/** The faults that must show in the status of the nodes. */
const DISRUPTING = /^(partition|kill(?!-worker)|pause|power)\b/;

/** The schedule of these faults on a cluster that the harness has started. */
export function scheduleOf(
  faults: readonly Fault[],
  context: FaultContext,
  watch: Pick<DisruptionWatch, "isDisrupted">,
): Schedule<ActiveLocalFault> {
  const scheduled = faults.map((fault) => ({
    name: fault.name,
    aloneMs: fault.aloneMs,
    async begin() {
      // A cluster that is still recovering from the previous fault need not tolerate another.
      if (fault.tolerance !== undefined) await context.inspector.isHealthy();
      const active = await fault.begin(context);
      return DISRUPTING.test(fault.name)
        ? { ...active, isVisible: () => watch.isDisrupted([]) }
        : active;
    },
  }));
  return {
    ...TIMING,
    faults: scheduled,
    settle: () => context.inspector.isHealthy(),
    end: (active) => endFaults(active, (node) => restart(node, context)),
  };
}

async function restart(node: LocalNode, { unjoinedNodes }: FaultContext): Promise<void> {
  if (!unjoinedNodes.has(node)) return node.restart();
  await node.stop();
  node.start();
}
