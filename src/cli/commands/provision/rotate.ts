import { InvalidArgumentError, type Command } from "commander";
import { EXIT } from "../../exit-code.ts";
import type { KvCommand } from "../../kv-command.ts";
import { ClusterDirectory } from "../../provision/cluster-directory.ts";
import { stepsText } from "../../provision/install-steps.ts";
import { repeatCommand } from "../../provision/rotation-advice.ts";
import type { RotateFlags } from "../../provision/rotation-survey.ts";
import { rotate } from "../../provision/rotation.ts";
import { listOf } from "../../settings/table.ts";
import type { Shell } from "../../shell.ts";

export function addRotate(program: KvCommand, shell: Shell): void {
  program
    .command("rotate")
    .argument("<DIR>", "the directory that `kv init` created")
    .summary("replace the cluster's secret or CA")
    .description(
      "Compares every node with the directory, advances the rotation as far as is safe, and prints the commands to " +
        "run next. Run them, and repeat it until it says done. It exits with 9 until then.",
    )
    .option("--start <secret,ca>", "create a new secret, a new CA, or both", parseKinds)
    .option("--clients-ready", "confirm that all clients trust the new CA")
    .option("--retire-now", "retire the old secret without waiting a day")
    .option(
      "--without <ID,…>",
      "go on without these nodes, which are down or have no bundle",
      listOf,
    )
    .option("--accept-downtime", "also restart a node that a bucket cannot spare")
    .examples("kv rotate prod --start secret,ca", "kv rotate prod")
    .run(async (output, path: string, flags: RotateFlags, command: Command) => {
      const context = { directory: new ClusterDirectory(path), command, output, shell };
      const progress = await rotate(flags, context);
      const { state, summary, next } = progress;
      const done = state === "done";
      // A call with --start cannot be repeated as it is.
      const isRepeated = state === "steps" || (!done && flags.start !== undefined);
      const steps = isRepeated ? [...next, repeatCommand(flags, context)] : next;
      if (output.forPrograms) await output.json(progress);
      else await output.data(steps.length === 0 ? `${summary}\n` : stepsText(summary, steps));
      return done ? EXIT.ok : EXIT.checkFailed;
    });
}

function parseKinds(text: string, earlier: RotateFlags["start"] = []): RotateFlags["start"] {
  const kinds = text.split(",");
  if (kinds.every((kind) => kind === "secret" || kind === "ca")) return [...earlier, ...kinds];
  throw new InvalidArgumentError("It must be secret, ca or secret,ca.");
}
