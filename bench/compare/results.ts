import type { Footprint } from "./footprint.ts";
import type { Absence } from "./lineup.ts";
import type { Machine } from "../machine.ts";
import type { MatrixOptions } from "./options.ts";
import type { Sample } from "./sample.ts";
import type { Row } from "./summary.ts";

/** The content of `results.json`, from which the table and the page are rendered. */
export interface Results {
  readonly format: 1;
  readonly machine: Machine;
  readonly options: MatrixOptions;
  readonly contenders: readonly { readonly name: string; readonly promise: string }[];
  readonly absent: readonly Absence[];
  /** Workloads that a contender does not offer. */
  readonly notOffered: readonly {
    readonly contender: string;
    readonly workload: string;
    readonly why: string;
  }[];
  /** Each contender as fast as it can. */
  readonly closed: readonly Row[];
  /** All contenders at one offered rate. */
  readonly offered: readonly Row[];
  readonly footprints: readonly Footprint[];
  readonly samples: readonly Sample[];
}
