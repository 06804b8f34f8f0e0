import { Option, type Command } from "commander";
import type { Leader } from "../../../client/leases/leader.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import type { KvCommand } from "../../kv-command.ts";
import {
  addHoldOptions,
  checkedCommand,
  checkedWord,
  hold,
  openLeaseClient,
  type HoldFlags,
} from "../../leases/hold.ts";
import { printEach } from "../../leases/print-each.ts";
import { valueFields } from "../../output/json-bytes.ts";
import type { Output } from "../../output/output.ts";
import type { Shell } from "../../shell.ts";

type Arguments = [name: string, value: string | undefined, words: string[], unknown, Command];

export function addElect(program: KvCommand, shell: Shell): void {
  const command = program
    .command("elect")
    .summary("campaign in a leader election, or print its leaders")
    .description(
      "Campaigns in the election NAME, in a strong bucket. Once it is the leader, it behaves like `kv lock`: it runs " +
        "COMMAND, or prints the fencing token and leads until it is interrupted.\n\n" +
        "With --listen it prints the leader's VALUE, and again whenever it sees a new leader.",
    )
    .argument("<NAME>", "the election's key")
    .argument("[VALUE]", "what listeners see while this process leads, such as its address")
    .argument("[COMMAND...]", "after --: the program to run as the leader, and its arguments");
  addHoldOptions(command)
    .addOption(
      new Option("--listen", "print the leaders instead of campaigning").conflicts(["ttl", "wait"]),
    )
    .examples(
      "kv elect scheduler 10.0.0.5:8080 -b locks -- ./scheduler",
      "kv elect scheduler --listen -b locks",
    );
  command.run(async (output, ...[text, value, words, , self]: Arguments) => {
    const flags = self.optsWithGlobals<HoldFlags & { readonly listen?: boolean }>();
    const name = checkedWord("NAME", text);
    if (flags.listen === true ? value !== undefined : value === undefined) {
      throw new CliError(EXIT.usage, "give either a VALUE, to campaign, or --listen");
    }
    if (value !== undefined) {
      const run = checkedCommand(words, self);
      const wanted = { name, value: checkedWord("VALUE", value), command: run };
      return hold(wanted, flags, { shell, output });
    }
    await using client = await openLeaseClient(flags);
    return await printEach(
      (signal) => client.leaders(name, { bucket: flags.bucket, signal }),
      (leader) => print(name, leader, output),
      shell,
    );
  });
}

function print(name: string, leader: Leader | undefined, output: Output): Promise<void> {
  if (output.forPrograms) {
    const fields = leader && { ...valueFields(leader.value), token: leader.token ?? null };
    return output.piece(`${JSON.stringify({ name, leader: fields ?? null })}\n`);
  }
  if (leader === undefined) return output.note(`'${name}' has no leader`);
  return output.piece(Buffer.concat([leader.value, Buffer.from("\n")]));
}
