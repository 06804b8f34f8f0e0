import type { Machine } from "../machine.ts";
import type { Verified } from "../steady/steady-load.ts";
import type { UpgradeOptions } from "./options.ts";

/** Seconds until `kv status` of each release exited with 0. */
export interface Healthy {
  readonly former: number;
  readonly present: number;
}

/** One stage of the upgrade, with the clients' results during it. */
export interface Stage extends Verified {
  readonly name: string;
  /** After each step of the operator. */
  readonly healthy: readonly Healthy[];
}

export interface Upgrade {
  readonly format: 1;
  readonly machine: Machine;
  readonly options: UpgradeOptions;
  readonly stages: readonly Stage[];
}
