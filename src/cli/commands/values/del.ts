import type { Command } from "commander";
import { EXIT } from "../../exit-code.ts";
import { openClient } from "../../open-client.ts";
import { keyName } from "../../output/json-bytes.ts";
import {
  addKeyArgument,
  addSingleWriteOptions,
  keyOf,
  type WriteFlags,
} from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";
import { reportWritten, withWriteId } from "../../output/written.ts";

export function addDel(program: KvCommand, shell: Shell): void {
  const command = program
    .command("del")
    .summary("delete a key")
    .description(
      "Deletes a key. Deleting a key that has no value succeeds; in a strong bucket, the output says whether it had one. " +
        "Exit code 4: the condition of --if-match was not met, and nothing was deleted.",
    );
  addSingleWriteOptions(addKeyArgument(command)).examples(
    "kv del greeting",
    "kv del greeting -w all",
    "kv del job-7 -b locks --if-match 107tdfeu0hs-170rg8p   # only if the key still has the ETag from `kv put -o json`",
  );
  command.run(async (output, text: string, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<WriteFlags>();
    const key = keyOf(text, flags.keyEncoding);
    const { bucket, w, durability, causalContext: context, ifMatch, timeout } = flags;
    await using client = await openClient(flags);
    const limits = { timeoutMs: timeout, signal: shell.signal };
    const options = { bucket, w, durability, context, ifMatch, ...limits };
    const written = await withWriteId(flags, (idempotency) =>
      client.delete(key, { ...options, ...idempotency }),
    );
    const { removed } = written;
    const note = removed === false ? `${keyName(key)} had no value` : `deleted ${keyName(key)}`;
    await reportWritten(output, { bucket, key, written, note, fields: { removed } });
    return EXIT.ok;
  });
}
