import type { Command } from "commander";
import type { KvCommand } from "../../kv-command.ts";
import type { GlobalFlags } from "../../settings/global-flags.ts";
import { EXIT } from "../../exit-code.ts";
import type { Shell } from "../../shell.ts";

export function addTestHeal(group: KvCommand, shell: Shell): void {
  group
    .command("heal")
    .summary("undo the faults of a test that was killed")
    .description(
      "Runs the resume, start and heal commands of the nemesis for every node. A test heals the cluster itself, " +
        "unless it gets SIGKILL or its machine fails.",
    )
    .requiredOption("--nemesis <FILE|dev>", "the nemesis that the test used")
    .examples("kv test heal --nemesis nemesis.json", "kv test heal --nemesis dev")
    .run(async (output, _flags: unknown, self: Command) => {
      const flags = self.optsWithGlobals<GlobalFlags & { readonly nemesis: string }>();
      const { asCliError, openNemesis } = await import("../../nemesis/open-nemesis.ts");
      const { control } = await openNemesis(flags.nemesis, flags, shell);
      await control.reset().catch((error: unknown) => {
        throw asCliError(error);
      });
      if (output.forPrograms) await output.json({ healed: control.nodes });
      else await output.note(`healed ${control.nodes.join(", ")}`);
      return EXIT.ok;
    });
}
