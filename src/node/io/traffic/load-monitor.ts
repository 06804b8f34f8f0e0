import type { Clock } from "../../../ports/clock.ts";
import type { LoadView } from "../../../ports/node-view.ts";
import { Worker } from "../../background/worker.ts";
import type { SystemTelemetry } from "../telemetry.ts";

const RESOURCES = ["cpu", "worker-cpu", "disk"] as const;
/** In samples of a second. The cause is remembered for longer, so that it is known while refusals are reported. */
const WINDOW = { refusals: 5, resources: 10 };
const SAMPLES_MIN = 3;
/** Below 1, because admission control leaves pauses between groups of requests. */
const CPU_SHARE = 0.6;
/** Group commit keeps even a fast disk busy, so the commits must also be slow. */
const DISK = { share: 0.7, commitMs: 20 };

interface LoadMonitorModules {
  readonly clock: Clock;
  readonly telemetry: Pick<SystemTelemetry, "jobs" | "metrics" | "valuesOf">;
  readonly cpuDemand: () => number;
  readonly workerCpuDemand: () => number;
}

/** Finds out from the metrics, which include the workers', whether a node sheds load and what it is short of. */
export class LoadMonitor extends Worker {
  /** undefined if there is nothing to report. */
  latest: LoadView | undefined;
  #totals = { at: this.clock.now(), refused: 0, commits: 0, commitMs: 0 };
  /** Newest first. */
  #samples: (Record<(typeof RESOURCES)[number], boolean> & { refusedPerMs: number })[] = [];

  constructor(modules: LoadMonitorModules) {
    super(modules, {
      name: "load-monitor",
      run: async () => this.#update(modules),
      everyMs: 1_000,
    });
  }

  #update(modules: LoadMonitorModules): void {
    const samples = [this.#sample(modules), ...this.#samples].slice(0, WINDOW.resources);
    this.#samples = samples;
    const rates = samples.slice(0, WINDOW.refusals).flatMap((one) => one.refusedPerMs || []);
    const refusedPerSecond =
      rates.length < SAMPLES_MIN ? 0 : Math.round((1_000 * sum(rates)) / rates.length);
    const saturated = RESOURCES.filter((it) => sum(samples.map((one) => +one[it])) >= SAMPLES_MIN);
    for (const it of RESOURCES)
      modules.telemetry.metrics.saturated.with(it).set(+saturated.includes(it));
    const isQuiet = refusedPerSecond === 0 && saturated.length === 0;
    this.latest = isQuiet ? undefined : { refusedPerSecond, saturated };
  }

  #sample({ clock, cpuDemand, telemetry, workerCpuDemand }: LoadMonitorModules) {
    const histograms = telemetry.valuesOf("commitDuration");
    const before = this.#totals;
    this.#totals = {
      at: clock.now(),
      refused: sum(telemetry.valuesOf("shedRequests").flat()),
      commits: sum(histograms.flatMap((values) => values.slice(0, -1))),
      commitMs: 1_000 * sum(histograms.flatMap((values) => values.slice(-1))),
    };
    const added = (name: keyof typeof before): number => this.#totals[name] - before[name];
    const cpu = cpuDemand() >= CPU_SHARE;
    const slowMs = Math.max(DISK.share * added("at"), DISK.commitMs * added("commits"));
    return {
      cpu,
      "worker-cpu": workerCpuDemand() >= CPU_SHARE,
      // A busy event loop notices late that a commit has ended, which looks like a slow disk.
      disk: !cpu && added("commitMs") >= slowMs,
      refusedPerMs: added("refused") / added("at"),
    };
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
