import { parseArgs } from "node:util";
import { PREVIOUS_COMMIT } from "../../test/support/previous-release/release.ts";
import { atLeastOne } from "../options.ts";

/** The part that `--write` puts into the performance page. */
const PAGE_PART = "tls";
const PARTS = [PAGE_PART, "etcd", "txn", "clients", "single", "lone", "previous"] as const;
export type Part = (typeof PARTS)[number];

export interface ReleaseOptions {
  readonly parts: readonly Part[];
  readonly rounds: number;
  /** The commit that the parts `lone` and `previous` compare with. */
  readonly before: string;
  /** Tests the benchmark itself: one short round without a warm-up. */
  readonly quick: boolean;
  /** Whether to update the performance page and its chart. */
  readonly write: boolean;
  readonly out: string;
}

export function parseOptions(args: readonly string[]): ReleaseOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      part: { type: "string", default: PAGE_PART },
      rounds: { type: "string", default: "5" },
      before: { type: "string", default: PREVIOUS_COMMIT },
      quick: { type: "boolean", default: false },
      write: { type: "boolean", default: false },
      out: { type: "string", default: "bench-results" },
    },
  });
  const parts = values.part.split(",").map(partOf);
  if (values.write && values.part !== PAGE_PART)
    throw new Error(`--write takes only the part ${PAGE_PART}: the page shows one whole run`);
  return { ...values, parts, rounds: values.quick ? 1 : atLeastOne("rounds", values.rounds) };
}

function partOf(name: string): Part {
  const part = PARTS.find((known) => known === name);
  if (part === undefined) throw new Error(`--part takes ${PARTS.join(", ")}, not '${name}'`);
  return part;
}
