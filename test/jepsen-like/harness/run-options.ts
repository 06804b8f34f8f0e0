import { limitsOf } from "../../../src/client/options.ts";

export const RELEASES = ["present", "mixed"] as const;
export const ROUTES = ["nodes", "nginx", "client"] as const;

export const TIMEOUT_MS = 2_000;

/** All that a run depends on, apart from the timing of real processes. */
export interface RunOptions {
  readonly workload: string;
  readonly faults: readonly string[];
  readonly nodes: number;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  /** The duration of the fault phase, in seconds. */
  readonly time: number;
  readonly seed: string;
  /** client: `KvClient` with default settings, which retries and fails over. The others make one attempt. */
  readonly through: (typeof ROUTES)[number];
  /** Callers without a write id also put and delete keys, and retry after a timeout. */
  readonly plainHttp?: boolean | undefined;
  /** The git revision whose nodes and client run instead of the current build's. */
  readonly commit?: string | undefined;
  /** How link faults are injected. Default: whatever suits the faults and the machine. */
  readonly links?: "namespaces" | "proxies" | undefined;
  /** mixed: nodes start on the previous release, and each restart picks a release at random. */
  readonly releases?: (typeof RELEASES)[number] | undefined;
  /** One more node joins during the fault phase. */
  readonly join?: boolean | undefined;
  /**
   * The number of coordinator-only nodes, which also serve requests and are repeatedly killed and
   * restarted.
   */
  readonly coordinators?: number | undefined;
  /** A subscriber maintains a copy of the bucket from the change feed. */
  readonly follow?: boolean | undefined;
  /** Consistent backups are taken during the faults, and restored at the end. Only for the workload `bank`. */
  readonly backups?: boolean | undefined;
  /** The name of a mutant to run instead of the normal build. */
  readonly mutant?: string | undefined;
}

/** The timeout of one operation, with all its attempts. */
export function timeoutMsOf({ through }: RunOptions): number {
  return through === "client" ? limitsOf({ endpoints: [] }).timeoutMs : TIMEOUT_MS;
}

/** Members first. */
export function nodesOf({ nodes, join }: RunOptions): readonly string[] {
  return Array.from({ length: nodes + (join === true ? 1 : 0) }, (_, i) => `n${i + 1}`);
}

export function nameOf({
  workload,
  faults,
  r,
  w,
  seed,
  mutant,
  releases,
  join,
  coordinators,
  follow,
}: RunOptions): string {
  const build = mutant === undefined ? [] : [mutant];
  const more = [
    ...(join === true ? ["join"] : []),
    ...(releases === "mixed" ? ["mixed"] : []),
    ...(coordinators === undefined ? [] : [`coordinators${coordinators}`]),
    ...(follow === true ? ["follow"] : []),
  ];
  return [workload, ...faults, ...more, `r${r}w${w}`, ...build, `seed${seed}`].join("-");
}

/** The command that runs it again. */
export function commandOf(options: RunOptions): string {
  const { workload, faults, nodes, n, r, w, time, seed, through, links, mutant } = options;
  const { coordinators, releases, join, follow } = options;
  const flags = [
    `--workload ${workload}`,
    `--faults ${faults.join(",") || "none"}`,
    `--nodes ${nodes} --n ${n} --r ${r} --w ${w}`,
    `--time ${time} --seed ${seed}`,
  ];
  if (through !== "nodes") flags.push(`--through ${through}`);
  if (options.plainHttp === true) flags.push("--plain-http");
  if (options.commit !== undefined) flags.push(`--commit ${options.commit}`);
  if (links !== undefined) flags.push(`--links ${links}`);
  if (releases !== undefined) flags.push(`--releases ${releases}`);
  if (join === true) flags.push("--join");
  if (coordinators !== undefined) flags.push(`--coordinators ${coordinators}`);
  if (follow === true) flags.push("--follow");
  if (options.backups === true) flags.push("--backups");
  if (mutant !== undefined) flags.push(`--mutant ${mutant}`);
  return `npm run jepsen -- run ${flags.join(" ")}`;
}
