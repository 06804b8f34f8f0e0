import { parseArgs } from "node:util";
import { atLeastOne, positive } from "../options.ts";
import { CLIENT_ROWS } from "./client-rows.ts";
import { FEED_ROWS } from "./feed-rows.ts";
import { KEY_ROWS, LARGE_VALUE_ROWS } from "./key-rows.ts";
import { LISTING_ROWS } from "./listing-rows.ts";
import type { Row } from "./row.ts";
import { RESTART_ROW, TOOL_ROWS } from "./tool-rows.ts";

/** In the order in which they run: the first three need a store with little but the data set. */
const GROUPS: Readonly<Record<string, readonly Row[]>> = {
  start: [RESTART_ROW],
  listings: LISTING_ROWS,
  tools: TOOL_ROWS,
  feed: FEED_ROWS,
  keys: KEY_ROWS,
  clients: CLIENT_ROWS,
  values: LARGE_VALUE_ROWS,
};
/** The largest page, and the keys of a top-level folder. */
const KEYS_STEP = 1_000;
const USUAL = { keys: "20000,200000", rounds: "3", seconds: "0.4" };
const QUICK = { keys: "1000", rounds: "1", seconds: "0.05" };

export interface ApiOptions {
  readonly rows: readonly Row[];
  readonly sizes: readonly number[];
  readonly rounds: number;
  readonly seconds: number;
  readonly nodes: number;
  /** A commit whose build takes the place of etcd. */
  readonly before: string | undefined;
  readonly write: boolean;
}

export function parseOptions(args: readonly string[]): ApiOptions {
  const { values } = parseArgs({
    args,
    options: {
      only: { type: "string" },
      keys: { type: "string" },
      rounds: { type: "string" },
      seconds: { type: "string" },
      nodes: { type: "string" },
      before: { type: "string" },
      quick: { type: "boolean" },
      write: { type: "boolean" },
    },
  });
  const { write = false, ...others } = values;
  if (write && Object.keys(others).length > 0)
    throw new Error("--write takes no other option: the page describes the default run");
  const given = { nodes: "3", ...(values.quick === true ? QUICK : USUAL), ...values };
  const all = Object.values(GROUPS).flat();
  const chosen = new Set(values.only?.split(",").flatMap(rowsNamed) ?? all);
  return {
    rows: all.filter((row) => chosen.has(row)),
    sizes: given.keys.split(",").map(sizeOf),
    rounds: atLeastOne("rounds", given.rounds),
    seconds: positive("seconds", given.seconds),
    nodes: atLeastOne("nodes", given.nodes),
    before: values.before,
    write,
  };
}

function rowsNamed(name: string): readonly Row[] {
  const groups = Object.entries(GROUPS);
  const found = groups.flatMap(([group, rows]) =>
    rows.filter(({ id }) => name === group || name === id),
  );
  if (found.length > 0) return found;
  const lines = groups.map(([group, rows]) => `${group}: ${rows.map(({ id }) => id).join(", ")}`);
  throw new Error(`--only takes these groups and rows, not '${name}':\n  ${lines.join("\n  ")}`);
}

function sizeOf(text: string): number {
  const keys = atLeastOne("keys", text);
  if (keys % KEYS_STEP !== 0) throw new Error(`--keys must be multiples of ${KEYS_STEP}`);
  return keys;
}
