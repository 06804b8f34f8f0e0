import type { Command } from "commander";
import { verifyShown } from "../../backup/verify.ts";
import { Chain } from "../../backup/chain.ts";
import { consistencyText } from "../../backup/consistent.ts";
import { reportAllOmitted } from "../../backup/partial.ts";
import {
  reportTransactions,
  verdictOf,
  warnOfTransactions,
} from "../../backup/transactions/verdict.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { GlobalFlags } from "../../settings/global-flags.ts";
import type { Shell } from "../../shell.ts";

export function addBackupVerify(group: KvCommand, shell: Shell): void {
  const command = group
    .command("verify")
    .argument("<FILE>", "a backup, a directory (its newest backup), or - for stdin")
    .summary("verify the checksums of a backup and of those it depends on")
    .description(
      "Reads a backup and the earlier ones that it depends on, and verifies the checksum of each part. It contacts no node. " +
        "A backup from a pipe must be a full one, and is buffered in TMPDIR. " +
        "Exit code 9: the backup lacks a bucket or the users that it was meant to have, or a file is missing or damaged.",
    )
    .examples("kv backup verify /backups", "ssh vault cat monday.backup.gz | kv backup verify -");
  command.run(async (output, path: string, _flags: unknown, self: Command) => {
    await using chain = await Chain.named(path, shell);
    const { files, last } = chain;
    await verifyShown(chain, {
      quiet: self.optsWithGlobals<GlobalFlags>().quiet === true,
      shell,
    });
    const { buckets, consistent, from, to, omitted, usersOmitted } = last.manifest;
    if (output.forPrograms) {
      await warnOfTransactions(last.manifest, output);
      await output.json({
        file: last.path,
        from,
        to,
        consistent,
        transactions: verdictOf(last.manifest),
        omitted,
        usersOmitted,
        files: files.map((file) => file.path),
      });
    } else {
      const read = files.length === 1 ? "" : `, with the ${files.length - 1} that it needs`;
      await output.data(
        `${path === "-" ? "stdin" : last.path} is intact${(omitted ?? usersOmitted) ? " but partial" : ""}${read}\n`,
      );
      if (consistent !== undefined) await output.note(consistencyText(consistent, buckets));
      await reportTransactions(last.manifest, output);
    }
    return await reportAllOmitted(last, output);
  });
}
