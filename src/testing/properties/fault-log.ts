import type { Cluster } from "../cluster-api.ts";
import type { FaultName, RecordedHistory } from "./api.ts";
import { FAULT_NAMES } from "./fault-steps.ts";
import { intercept } from "./intercept.ts";

const STOPS: readonly FaultName[] = ["stopNode", "cutPower", "wipeNode"];
const ENDED_BY: Readonly<Record<string, readonly FaultName[]>> = {
  heal: ["partition", "isolate", "cut", "delay", "loseRequests", "loseResponses"],
  startNode: STOPS,
  resumeNode: ["pauseNode"],
  setClockOffset: ["setClockOffset"],
  recover: FAULT_NAMES,
};

interface Span {
  readonly fault: FaultName;
  readonly args: readonly unknown[];
  readonly begin: number;
  end: number | null;
}

/** The faults of a cluster, for the report, and how far its clocks may have run ahead of the recorder's. */
export class FaultLog {
  readonly #spans: Span[] = [];
  readonly #now: () => number;
  #skippedMs = 0;
  #offsetMsMax = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  get faults(): RecordedHistory["faults"] {
    return this.#spans.map(({ args, ...span }) => {
      const what = args.map((it) => (typeof it === "string" ? it : JSON.stringify(it))).join(" ");
      return { ...span, what };
    });
  }

  /** One node may set an expiry by a slow clock, and another apply it by a fast one. */
  get clockAheadMs(): number {
    return this.#skippedMs + 2 * this.#offsetMsMax;
  }

  /** @returns the functions that restore the cluster */
  watch(cluster: Cluster): readonly (() => void)[] {
    const methods = new Set<string>([...FAULT_NAMES, ...Object.keys(ENDED_BY), "advanceTime"]);
    return [...methods].map((method) =>
      intercept(cluster, method, async (proceed, args) => {
        const begin = this.#now();
        const result: unknown = await proceed(...args);
        this.#note(method, args, begin);
        return result;
      }),
    );
  }

  #note(method: string, args: readonly unknown[], begin: number): void {
    const now = this.#now();
    const [id, ms] = args;
    for (const span of this.#spans) {
      const isOfNode = method === "heal" || method === "recover" || span.args.includes(id);
      if (isOfNode && ENDED_BY[method]?.includes(span.fault) === true) span.end ??= now;
    }
    // In a simulation, the recorder's clock has advanced too.
    if (method === "advanceTime") this.#skippedMs += Math.max(0, Number(id) - (now - begin) / 1e6);
    if (method === "setClockOffset")
      this.#offsetMsMax = Math.max(this.#offsetMsMax, Math.abs(Number(ms)));
    const fault = FAULT_NAMES.find((name) => name === method);
    if (fault !== undefined && !(fault === "setClockOffset" && ms === 0))
      this.#spans.push({ fault, args, begin, end: null });
  }
}
