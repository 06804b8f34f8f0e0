import type { ClusterOptions } from "../../test/support/processes/cluster.ts";
import { KV_FLAGS, KV_MODULES } from "../contenders/quorate.ts";

export interface BackgroundOptions {
  /** The number of keys on every node when one of them loses its disk. */
  readonly keys: number;
  /** The number of keys written while one node is down. */
  readonly missed: number;
  /** The size of the idle cluster. The bucket count also applies to that cluster. */
  readonly nodes: number;
  readonly buckets: number;
  /** For how long an idle cluster is measured. */
  readonly seconds: number;
  /** Disables idle mode, so that nodes send as many messages as busy ones. */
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
