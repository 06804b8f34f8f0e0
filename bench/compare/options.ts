import { parseArgs } from "node:util";
import { atLeastOne } from "../options.ts";
import type { MatrixName } from "./matrix.ts";

export interface CompareOptions {
  readonly matrix: MatrixName;
  readonly rounds: number;
  readonly seconds: number;
  /** The request rate offered to every contender in the open loop. */
  readonly rate: number;
  readonly port: number;
  readonly out: string;
  /** Names of contenders; all if empty. */
  readonly only: readonly string[];
}

export function parseOptions(args: readonly string[]): CompareOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      matrix: { type: "string", default: "small" },
      rounds: { type: "string", default: "3" },
      seconds: { type: "string", default: "3" },
      rate: { type: "string", default: "1000" },
      port: { type: "string", default: "17080" },
      out: { type: "string", default: "bench-results" },
      only: { type: "string", multiple: true, default: [] },
    },
  });
  const { matrix } = values;
  if (matrix !== "basic" && matrix !== "small" && matrix !== "full") {
    throw new Error("--matrix must be basic, small or full");
  }
  return {
    matrix,
    rounds: atLeastOne("rounds", values.rounds),
    seconds: atLeastOne("seconds", values.seconds),
    rate: atLeastOne("rate", values.rate),
    port: atLeastOne("port", values.port),
    out: values.out,
    only: values.only,
  };
}
