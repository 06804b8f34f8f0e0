import { KvError } from "../../core/errors.ts";
import { traceFields } from "../../core/trace-context.ts";
import { Deadline } from "./deadline.ts";
import type { RoundModules } from "./round.ts";
import { writeBack, type WriteBack, type WriteBackPlan } from "./write-back.ts";

/** Runs read repairs that their reads do not wait for. Above the limit, they are skipped and left to later reads. */
export class BackgroundRepairs {
  readonly #backgroundRepairsMax: number;
  readonly #timeoutMs: number;
  #running = 0;

  constructor(options: { backgroundRepairsMax: number; requestTimeoutMs: number }) {
    this.#backgroundRepairsMax = options.backgroundRepairsMax;
    this.#timeoutMs = options.requestTimeoutMs;
  }

  /** The repair gets its own deadline, because it outlives the read. */
  start(plan: WriteBackPlan, action: WriteBack, modules: RoundModules): void {
    const { clock, telemetry } = modules;
    if (this.#running >= this.#backgroundRepairsMax) {
      telemetry.metrics.refused.with("backgroundRepairsMax").add();
      return;
    }
    this.#running += 1;
    const deadline = new Deadline(clock, this.#timeoutMs, this.#timeoutMs, plan.deadline.span);
    writeBack({ ...plan, deadline }, action, modules)
      .catch((error: unknown) => {
        // The failure is already counted in metrics, and no client depends on the repair.
        if (!(error instanceof KvError))
          telemetry.log.error({ err: error, ...traceFields(deadline.span) }, "bug");
      })
      .finally(() => {
        deadline.cancel();
        this.#running -= 1;
      });
  }
}
