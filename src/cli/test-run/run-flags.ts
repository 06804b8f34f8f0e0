import type { TestFault } from "../../test-bench/nemesis/fault-actions.ts";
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
  readonly faults?: readonly TestFault[];
  readonly faultSeconds?: number;
  readonly asIfStrict?: boolean;
  readonly junit?: string;
  readonly out: string;
  readonly keep?: boolean;
}
