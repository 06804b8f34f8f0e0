import { parseArgs } from "node:util";
import type { Mode } from "../../src/core/buckets/bucket.ts";
import { atLeastOne, positive } from "../options.ts";

const MODES = ["lww", "siblings", "strong"] as const;

export interface ChurnOptions {
  readonly minutes: number;
  readonly mode: Mode;
  /** New keys per second. */
  readonly rate: number;
  readonly ttlSeconds: number;
  /** How long tombstones are kept, with or without a change feed. */
  readonly graceSeconds: number;
  /** The release to run instead of the working tree. */
  readonly commit: string | undefined;
  readonly out: string;
}

/** @throws with the option's name. */
export function parseOptions(args: readonly string[]): ChurnOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      minutes: { type: "string", default: "40" },
      mode: { type: "string", default: "lww" },
      rate: { type: "string", default: "2000" },
      "ttl-seconds": { type: "string", default: "60" },
      "grace-seconds": { type: "string", default: "60" },
      commit: { type: "string" },
      out: { type: "string", default: "bench-results" },
    },
  });
  const mode = MODES.find((name) => name === values.mode);
  if (mode === undefined) throw new Error(`--mode must be one of ${MODES.join(", ")}`);
  return {
    minutes: positive("minutes", values.minutes),
    mode,
    rate: atLeastOne("rate", values.rate),
    ttlSeconds: atLeastOne("ttl-seconds", values["ttl-seconds"]),
    graceSeconds: atLeastOne("grace-seconds", values["grace-seconds"]),
    commit: values.commit,
    out: values.out,
  };
}

export function labelOf({ commit, mode }: ChurnOptions): string {
  return commit === undefined ? mode : `${mode}-${commit.replace(/\W/g, "-")}`;
}
