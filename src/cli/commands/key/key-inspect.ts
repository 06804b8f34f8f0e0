import { EXIT } from "../../exit-code.ts";
import { queryNode } from "../../key-view/query-node.ts";
import { findings } from "../../../health/key/findings.ts";
import { inspectKey } from "../../key-view/inspect.ts";
import { printExplanation, printTitle } from "../../key-view/print.ts";
import { printProblems } from "../../output/problems.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";

export function addKeyInspect(group: KvCommand, shell: Shell): void {
  const command = group
    .command("inspect")
    .summary("print what each replica holds, and what reads would return")
    .description(
      "Queries every replica of a key, without a quorum. Prints what each holds now, how that compares with " +
        "the newest, and what reads would return (up to 7 replicas). `*` marks the replicas that hold the " +
        "newest; REMEMBERS counts the recent write ids that the record lists. Nothing is written. It works " +
        "even if replicas are down.",
    )
    .examples(
      "kv key inspect greeting",
      "kv key inspect greeting -e 127.0.0.1:7081   # through another node",
      "kv key inspect greeting -o json",
    );
  inspectKey(command, shell, async (output, inspection) => {
    const { client, key, options, named, title, repair } = inspection;
    const explained = await queryNode(client.explain(key, options));
    if (output.forPrograms) {
      await output.json({ ...named, ...explained });
      return EXIT.ok;
    }
    await printTitle(output, title, explained);
    await printExplanation(output, explained);
    await printProblems(output, findings(explained, repair));
    return EXIT.ok;
  });
}
