import process from "node:process";
import { VERSION } from "../../core/releases/build.ts";
import { EXIT } from "../exit-code.ts";
import type { KvCommand } from "../kv-command.ts";
import type { ActionWrapper } from "../action-wrapper.ts";
import type { Shell } from "../shell.ts";

export function addVersion(program: KvCommand, _shell: Shell, wrapAction: ActionWrapper): void {
  program
    .command("version")
    .summary("print the version")
    .description("Prints the version of this program. `kv status` prints those of the nodes.")
    .examples("kv version", "kv version -o json")
    .action(
      wrapAction(async (output) => {
        const node = process.version;
        if (output.forPrograms) await output.json({ version: VERSION, node });
        else await output.data(`kv ${VERSION} (Node.js ${node})\n`);
        return EXIT.ok;
      }),
    );
}
