import process from "node:process";
import { VERSION } from "../../core/releases/build.ts";
import { EXIT } from "../exit-code.ts";
import type { KvCommand } from "../kv-command.ts";

export function addVersion(program: KvCommand): void {
  program
    .command("version")
    .summary("print the version")
    .description("Prints the version of this program. `kv status` prints those of the nodes.")
    .examples("kv version", "kv version -o json")
    .run(async (output) => {
      const node = process.version;
      if (output.forPrograms) await output.json({ version: VERSION, node });
      else await output.data(`kv ${VERSION} (Node.js ${node})\n`);
      return EXIT.ok;
    });
}
