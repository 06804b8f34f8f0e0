import { CLOCKS } from "./clocks.ts";
import { COORDINATORS } from "./coordinators.ts";
import { CRASHES } from "./crashes.ts";
import { CONFIG_CHANGES } from "./cluster-config.ts";
import { SUBSCRIBERS } from "./subscribers.ts";
import { SIBLINGS_GC, TOMBSTONE_GC } from "./tombstone-gc.ts";
import { LATE } from "./late.ts";
import { LAYOUTS } from "./layouts.ts";
import { LOST_DIRECTORIES } from "./lost-directories.ts";
import { DRAINS, PLANS } from "./plans.ts";
import { REGISTER_GC } from "./register-gc.ts";
import { REGISTERS } from "./registers.ts";
import { REPAIR, TREES } from "./repair.ts";
import { RETRIES } from "./retries.ts";
import { REUSED_NAMES } from "./buckets/reused-names.ts";
import { SIBLINGS } from "./siblings.ts";
import { TRANSACTION_COMMITS } from "./transactions/commits.ts";
import { TICKET_COMMITS } from "./transactions/ticket-commits.ts";
import { TRANSACTION_READS } from "./transactions/reads.ts";
import { TRANSACTION_RETRIES } from "./transactions/retries.ts";
import { SHARED_LOCKS, TICKETS } from "./transactions/sharing.ts";
import type { Schedule } from "./schedule.ts";
import { QUORUM_CHANGES } from "./buckets/quorum-changes.ts";

export const SCHEDULES: readonly Schedule[] = [
  ...REPAIR,
  ...TREES,
  ...LATE,
  ...RETRIES,
  ...CRASHES,
  ...CLOCKS,
  ...LAYOUTS,
  ...CONFIG_CHANGES,
  ...REUSED_NAMES,
  ...QUORUM_CHANGES,
  ...PLANS,
  ...DRAINS,
  ...LOST_DIRECTORIES,
  ...TOMBSTONE_GC,
  ...SUBSCRIBERS,
  ...COORDINATORS,
  ...SIBLINGS,
  ...SIBLINGS_GC,
  ...REGISTERS,
  ...REGISTER_GC,
  ...TRANSACTION_COMMITS,
  ...TICKET_COMMITS,
  ...TRANSACTION_READS,
  ...TRANSACTION_RETRIES,
  ...SHARED_LOCKS,
  ...TICKETS,
];
