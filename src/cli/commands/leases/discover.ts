import type { Command } from "commander";
import type { Instance } from "../../../client/leases/observe.ts";
import { EXIT } from "../../exit-code.ts";
import { addBucketOptions, type KeyFlags } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { checkedWord, openLeaseClient } from "../../leases/hold.ts";
import { printEach } from "../../leases/print-each.ts";
import { valueFields } from "../../output/json-bytes.ts";
import type { Output } from "../../output/output.ts";
import type { Shell } from "../../shell.ts";

export function addDiscover(program: KvCommand, shell: Shell): void {
  const command = program
    .command("discover")
    .summary("list the registered instances of a service")
    .description(
      "Lists the keys under SERVICE/, which `kv register` or the client's `register` writes. The bucket needs mode " +
        "strong and the property 'changes'.",
    )
    .argument("<SERVICE>", "the service's name");
  addBucketOptions(command)
    .option("--watch", "print the whole list again after changes, until interrupted")
    .examples("kv discover api -b locks", "kv discover api -b locks --watch -o jsonl");
  command.run(async (output, text: string, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<KeyFlags & { readonly watch?: boolean }>();
    const service = checkedWord("SERVICE", text);
    await using client = await openLeaseClient(flags);
    const lists = (signal: AbortSignal) =>
      client.discover(service, { bucket: flags.bucket, signal });
    const show = (instances: readonly Instance[]) => print(service, instances, output);
    if (flags.watch === true) return await printEach(lists, show, shell);
    await show((await lists(shell.signal).next()).value);
    return EXIT.ok;
  });
}

/** For programs a list is one object, so that an empty one is a line too. */
function print(service: string, found: readonly Instance[], output: Output): Promise<void> {
  const instances = found.map(({ name, value }) => Object.assign({ name }, valueFields(value)));
  if (output.forPrograms) return output.json({ service, instances });
  if (instances.length === 0) return output.note(`'${service}' has no instances`);
  return output.table(
    ["INSTANCE", "VALUE"],
    instances.map(({ name, value }) => [name, value]),
  );
}
