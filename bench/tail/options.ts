import { parseArgs } from "node:util";
import { atLeastOne, positive } from "../options.ts";

export interface TailOptions {
  /** Duration of each of the three phases. */
  readonly seconds: number;
  /** Requests per second. */
  readonly rate: number;
  readonly out: string;
}

/** @throws with the option's name. */
export function parseOptions(args: readonly string[]): TailOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seconds: { type: "string", default: "10" },
      rate: { type: "string", default: "500" },
      out: { type: "string", default: "bench-results" },
    },
  });
  return {
    seconds: atLeastOne("seconds", values.seconds),
    rate: positive("rate", values.rate),
    out: values.out,
  };
}
