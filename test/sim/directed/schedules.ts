import { CLOCKS } from "./clocks.ts";
import { COORDINATORS } from "./coordinators.ts";
import { CRASHES } from "./crashes.ts";
import { DOCUMENTS } from "./cluster-config.ts";
import { FOLLOWERS } from "./subscribers.ts";
import { FORGETTING } from "./tombstone-gc.ts";
import { LATE } from "./late.ts";
import { LAYOUTS } from "./layouts.ts";
import { LOST_DIRECTORIES } from "./lost-directories.ts";
import { DRAINS, PLANS } from "./plans.ts";
import { REGISTER_GC } from "./register-gc.ts";
import { REGISTERS } from "./registers.ts";
import { REPAIR, TREES } from "./repair.ts";
import { RETRIES } from "./retries.ts";
import { SIBLINGS } from "./siblings.ts";
import type { Schedule } from "./schedule.ts";

export const SCHEDULES: readonly Schedule[] = [
  ...REPAIR,
  ...TREES,
  ...LATE,
  ...RETRIES,
  ...CRASHES,
  ...CLOCKS,
  ...LAYOUTS,
  ...DOCUMENTS,
  ...PLANS,
  ...DRAINS,
  ...LOST_DIRECTORIES,
  ...FORGETTING,
  ...FOLLOWERS,
  ...COORDINATORS,
  ...SIBLINGS,
  ...REGISTERS,
  ...REGISTER_GC,
];
