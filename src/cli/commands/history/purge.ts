import type { Command } from "commander";
import { CliError, EXIT } from "../../exit-code.ts";
import { addScope, scopeOf, scopeText, type ScopeFlags } from "../../history/options.ts";
import { CHANGE_MS_MAX } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { openClient } from "../../open-client.ts";
import type { Shell } from "../../shell.ts";

const DESCRIPTION = `For operators: permanently erases the earlier versions of keys, such as a leaked secret or a person's data. Current values stay, so first overwrite or delete them. If it fails, repeat it.`;

export function addPurgeHistory(program: KvCommand, shell: Shell): void {
  const command = program
    .command("purge-history")
    .summary("permanently erase the earlier versions of keys")
    .description(DESCRIPTION);
  addScope(command)
    .option("--yes", "confirm: this cannot be undone")
    .examples(
      "kv purge-history app/password -b config --yes",
      "kv purge-history --prefix user/42/ -b config --yes",
    );
  command.run(async (output, key: string | undefined, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<ScopeFlags & { readonly yes?: boolean }>();
    const { all, bucket, timeout = CHANGE_MS_MAX } = flags;
    const scope = scopeOf(key, self);
    const subject = `the earlier versions of ${scopeText(scope, bucket)}`;
    if (flags.yes !== true)
      throw new CliError(
        EXIT.usage,
        `this permanently erases ${subject}`,
        "To confirm, add --yes.",
      );
    await using client = await openClient(flags);
    const purged = await client.admin.purgeHistory(scope, {
      bucket,
      all,
      timeoutMs: timeout,
      signal: shell.signal,
    });
    await (output.forPrograms
      ? output.json({ bucket, purged })
      : output.data(`purged ${purged}\n`));
    await output.note(`${subject} are erased; current values are unchanged`);
    return EXIT.ok;
  });
}
