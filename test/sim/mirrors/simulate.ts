import type { Finding } from "../../../src/test-bench/checker/history.ts";
import type { RunSummary } from "../campaigns/verdict.ts";
import { Trace } from "../world/trace.ts";
import {
  awaitCollection,
  awaitConvergence,
  checkOrder,
  checkOriginals,
  checkReads,
  watchForEcho,
} from "./checkers.ts";
import { Clients } from "./clients.ts";
import { Violation } from "./ledger.ts";
import { Monitor } from "./monitor.ts";
import { Nemesis } from "./nemesis.ts";
import { Operator } from "./operator.ts";
import type { MirrorScenario } from "./scenario.ts";
import { countScenario } from "./states.ts";
import { checkLog, MirrorWorld, SITES } from "./world.ts";

const RUN_MS_MAX = 600_000;
/** Takes the slower site's clock past the retention of every timestamp of the faster one. */
const LAST_CLOCK_STEPS = 24;

/** One run of two sites with a mirror. */
export async function simulateMirror(
  scenario: MirrorScenario,
  { write }: { write?: (line: string) => void } = {},
): Promise<RunSummary> {
  const trace = new Trace(write);
  const world = await MirrorWorld.open(scenario, trace);
  const { ledger, sometimes, time } = world;
  const findings: Finding<unknown>[] = [];
  try {
    await time.settled(Promise.race([play(world), world.failed]), { withinMs: RUN_MS_MAX });
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    const violation = {
      key: `${Math.round(time.now())} ms`,
      sentence: error.message,
      operations: [],
    };
    findings.push({
      checker: error.checker,
      verdict: "false",
      violations: [violation],
      examined: 1,
    });
  }
  for (const node of SITES.flatMap((site) => world.machines(site))) checkLog(node);
  countScenario(scenario, sometimes);
  const { hash: traceHash, events } = trace;
  return {
    findings,
    sometimes,
    operations: ledger.writes.length,
    traceHash,
    events,
    virtualMs: time.now(),
  };
}

async function play(world: MirrorWorld): Promise<void> {
  const { collects, episodes } = world.scenario;
  const [clients, monitor, nemesis] = [new Clients(world), new Monitor(world), new Nemesis(world)];
  const operator = new Operator(world, { clients, monitor, nemesis });
  world.spawn(monitor.run());
  await operator.setUp();
  for (const episode of episodes) await operator.play(episode);
  await nemesis.stop();
  await clients.stop();
  world.log("the clients and the faults have stopped");
  checkOriginals(world);
  checkOrder(world, operator.splits);
  const awaitIdleLink = watchForEcho(world);
  world.stepClocks(LAST_CLOCK_STEPS);
  await awaitConvergence(world);
  if (collects) await awaitCollection(world);
  await awaitIdleLink();
  await checkReads(world);
  checkOriginals(world);
}
