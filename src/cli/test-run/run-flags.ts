import type { GlobalFlags } from "../settings/global-flags.ts";

export interface RunFlags extends GlobalFlags {
  readonly workload: string;
  readonly time: number;
  readonly driver: string;
  readonly driverOption?: ReadonlyMap<string, string>;
  readonly n?: number;
  readonly r?: number;
  readonly w?: number;
  readonly clients: number;
  readonly seed: string;
  readonly nemesis?: string;
  /** The size of a temporary cluster to test instead of the endpoints. */
  readonly nodes?: number;
  /** The client port of its first node. */
  readonly port?: number;
  /** The flags on the command line that select a cluster, separated by commas. */
  readonly connectionFlags: string;
  readonly faults?: readonly string[];
  readonly faultSeconds?: number;
  readonly asIfStrict?: boolean;
  readonly junit?: string;
  readonly out: string;
  readonly keep?: boolean;
}
