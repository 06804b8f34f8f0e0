import { parseArgs } from "node:util";
import { PREVIOUS_COMMIT } from "../../test/support/previous-release/release.ts";
import { atLeastOne, positive } from "../options.ts";

/** In the order of a run. LevelDB is first because it shares this process, whose memory the other runs would inflate. */
const SYSTEMS = ["leveldb", "etcd", "before", "current"] as const;
const PARTS = [
  "load",
  "ycsb",
  "join",
  "join-loaded",
  "restart",
  "crash",
  "catch-up",
  "upgrade",
] as const;

export type SystemName = (typeof SYSTEMS)[number];
export type Part = (typeof PARTS)[number];

/** README.md in this directory describes each option. */
export interface LargeOptions {
  readonly megabytes: number;
  readonly etcdMegabytes: number;
  readonly data: string | undefined;
  readonly preload: boolean;
  readonly systems: readonly SystemName[];
  readonly before: string;
  readonly parts: readonly Part[];
  readonly seconds: number;
  readonly missed: number;
  readonly waitSeconds: number;
  readonly out: string;
}

export function parseOptions(args: readonly string[]): LargeOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      megabytes: { type: "string", default: "3000" },
      "etcd-megabytes": { type: "string", default: "1000" },
      data: { type: "string" },
      preload: { type: "boolean", default: false },
      only: { type: "string", multiple: true, default: [...SYSTEMS] },
      before: { type: "string", default: PREVIOUS_COMMIT },
      part: { type: "string", multiple: true, default: ["ycsb"] },
      seconds: { type: "string", default: "30" },
      missed: { type: "string", default: "500000" },
      "wait-seconds": { type: "string", default: "120" },
      out: { type: "string", default: "bench-results" },
    },
  });
  const megabytes = atLeastOne("megabytes", values.megabytes);
  const systems = choose("only", values.only, SYSTEMS);
  const parts = choose("part", values.part, PARTS);
  for (const part of parts) {
    if (systems.some((system) => appliesTo(part, system))) continue;
    const needed = SYSTEMS.filter((system) => appliesTo(part, system));
    throw new Error(`--part ${part} needs ${needed.join(" or ")} in --only`);
  }
  if (values.preload && systems.some((system) => system !== "current" && system !== "before"))
    throw new Error("--preload needs --only current, before or both");
  return {
    megabytes,
    etcdMegabytes: Math.min(megabytes, atLeastOne("etcd-megabytes", values["etcd-megabytes"])),
    data: values.data,
    preload: values.preload,
    systems: systems.filter((system) => parts.some((part) => appliesTo(part, system))),
    before: values.before,
    parts,
    seconds: positive("seconds", values.seconds),
    missed: atLeastOne("missed", values.missed),
    waitSeconds: positive("wait-seconds", values["wait-seconds"]),
    out: values.out,
  };
}

export function appliesTo(part: Part, system: SystemName): boolean {
  if (part === "load" || part === "ycsb") return true;
  return system === "before" || (system === "current" && part !== "upgrade");
}

function choose<T extends string>(
  option: string,
  lists: readonly string[],
  choices: readonly T[],
): readonly T[] {
  const names = lists.flatMap((list) => list.split(","));
  const unknown = names.find((name) => !choices.some((choice) => choice === name));
  if (unknown !== undefined)
    throw new Error(`--${option} takes ${choices.join(", ")}, not '${unknown}'`);
  return choices.filter((choice) => names.includes(choice));
}
