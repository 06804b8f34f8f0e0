import { parseArgs } from "node:util";
import { positive } from "../options.ts";

export interface SoakOptions {
  readonly minutes: number;
  /** Share of the rate that a closed loop reached just before. */
  readonly share: number;
  /** Requests per second, instead of a share of what was measured. */
  readonly rate: number | undefined;
  /** The third node is stopped and started again this often. */
  readonly restartSeconds: number;
  readonly sampleSeconds: number;
  readonly out: string;
}

/** @throws with the option's name. */
export function parseOptions(args: readonly string[]): SoakOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      minutes: { type: "string", default: "30" },
      share: { type: "string", default: "0.7" },
      rate: { type: "string" },
      "restart-seconds": { type: "string", default: "300" },
      "sample-seconds": { type: "string", default: "5" },
      out: { type: "string", default: "bench-results" },
    },
  });
  return {
    minutes: positive("minutes", values.minutes),
    share: positive("share", values.share),
    rate: values.rate === undefined ? undefined : positive("rate", values.rate),
    restartSeconds: positive("restart-seconds", values["restart-seconds"]),
    sampleSeconds: positive("sample-seconds", values["sample-seconds"]),
    out: values.out,
  };
}
