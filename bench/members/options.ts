import { parseArgs } from "node:util";
import { atLeastOne, positive } from "../options.ts";

export const SCENARIOS = ["dead", "growth", "times"] as const;
export type ScenarioName = (typeof SCENARIOS)[number];

export interface MembersOptions {
  readonly only: ScenarioName | undefined;
  /** Requests per second. */
  readonly rate: number;
  /** Keys per bucket. */
  readonly keys: number;
  readonly valueBytes: number;
  /** The nodes' option: a transfer waits this long for a node that does not respond. */
  readonly requestTimeoutMaxMs: number;
  readonly out: string;
}

/** @throws with the option's name. */
export function parseOptions(args: readonly string[]): MembersOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: "string" },
      rate: { type: "string", default: "200" },
      keys: { type: "string", default: "1000" },
      "value-bytes": { type: "string", default: "1000" },
      "request-timeout-max-ms": { type: "string", default: "30000" },
      out: { type: "string", default: "bench-results" },
    },
  });
  const only = SCENARIOS.find((name) => name === values.only);
  if (values.only !== only) throw new Error(`--only must be one of ${SCENARIOS.join(", ")}`);
  return {
    only,
    rate: positive("rate", values.rate),
    keys: atLeastOne("keys", values.keys),
    valueBytes: atLeastOne("value-bytes", values["value-bytes"]),
    requestTimeoutMaxMs: atLeastOne("request-timeout-max-ms", values["request-timeout-max-ms"]),
    out: values.out,
  };
}
