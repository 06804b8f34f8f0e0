import type { Command } from "commander";
import { addTimeout } from "../key-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { explicitTimeout } from "../settings/apply.ts";
import type { PlanFlags } from "./make.ts";

export function addPlanOptions(command: KvCommand): KvCommand {
  return addTimeout(command)
    .option("--dry-run", "change nothing; preview the rebalance")
    .option("--yes", "confirm that members leave, and that those in --dead are permanently lost")
    .option(
      "--accept-data-loss",
      "proceed even if acknowledged writes that only dead members stored may be lost",
    )
    .option(
      "--wait",
      "wait until everything is copied and the change is complete, or until --timeout has passed",
    );
}

export function planFlags<Flags extends PlanFlags>(command: Command): Flags {
  return { ...command.optsWithGlobals<Flags>(), timeout: explicitTimeout(command) };
}
