import type { ClusterOptions } from "../../test/support/processes/cluster.ts";
import { KV_FLAGS, KV_MODULES } from "../contenders/quorate.ts";

export interface BackgroundOptions {
  /** Held by every node when one of them loses its disk. */
  readonly keys: number;
  /** Written while one node is away. */
  readonly missed: number;
  /** Of the idle cluster, like the buckets. */
  readonly nodes: number;
  readonly buckets: number;
  /** For how long an idle cluster is measured. */
  readonly seconds: number;
  /** Its nodes never rest, so that they talk as much as busy ones do. */
  readonly awake: boolean;
  /** Requests per second that clients send meanwhile; 0: none. */
  readonly rate: number;
  /** A folder for a profile of each process. */
  readonly profile: string | undefined;
}

/** What runs each node. */
export function programOf({
  profile,
}: BackgroundOptions): Pick<ClusterOptions, "execArgv" | "main"> {
  if (profile === undefined) return { execArgv: KV_FLAGS };
  const main = (): string => KV_MODULES;
  return { execArgv: [...KV_FLAGS, "--cpu-prof", `--cpu-prof-dir=${profile}`], main };
}
