import { parseArgs } from "node:util";
import { positive } from "../options.ts";

export interface UpgradeOptions {
  /** Requests per second. */
  readonly rate: number;
  /** Which `nginx.conf` to use: operators may upgrade the nodes before or after the proxies. */
  readonly nginx: "former" | "present";
  readonly out: string;
}

/** @throws with the option's name. */
export function parseOptions(args: readonly string[]): UpgradeOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      rate: { type: "string", default: "500" },
      nginx: { type: "string", default: "present" },
      out: { type: "string", default: "bench-results" },
    },
  });
  const { nginx, out } = values;
  if (nginx !== "former" && nginx !== "present")
    throw new Error("--nginx must be former or present");
  return { rate: positive("rate", values.rate), nginx, out };
}
