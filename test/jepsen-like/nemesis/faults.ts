import type { Fault } from "./fault.ts";
import { GRAY_FAULTS } from "./gray-faults.ts";
import { LINK_FAULTS } from "./link-faults.ts";
import { NODE_FAULTS } from "./node-faults.ts";
import { OVERLOAD } from "./overload.ts";

export const FAULTS: ReadonlyMap<string, Fault> = new Map(
  [...LINK_FAULTS, ...GRAY_FAULTS, ...NODE_FAULTS, OVERLOAD].map((fault) => [fault.name, fault]),
);
