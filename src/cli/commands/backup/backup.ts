import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";
import { addBackupCreate } from "./backup-create.ts";
import { addBackupList } from "./backup-ls.ts";
import { addBackupRestore } from "./backup-restore.ts";
import { addBackupVerify } from "./backup-verify.ts";

export function addBackupCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("backup")
    .summary("back up and restore a cluster")
    .description(
      "For operators: creates, lists, verifies and restores full and incremental backups of all buckets.",
    )
    .examples("kv backup create /backups", "kv backup ls /backups");
  addBackupCreate(group, shell);
  addBackupRestore(group, shell);
  addBackupVerify(group, shell);
  addBackupList(group, shell);
}
