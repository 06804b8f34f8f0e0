import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";
import { addDebugBundle } from "./debug-bundle.ts";
import { addDebugJobs } from "./debug-jobs.ts";
import { addDebugProfile } from "./debug-profile.ts";

export function addDebugCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("debug")
    .summary("profile a node, list its jobs, or collect diagnostics")
    .description(
      "Looks into running nodes. Needs the role operator and the client ports of the nodes: proxies do not forward " +
        "these requests.",
    )
    .examples("kv debug profile cpu", "kv debug jobs --failed", "kv debug bundle");
  for (const add of [addDebugProfile, addDebugJobs, addDebugBundle]) add(group, shell);
}
