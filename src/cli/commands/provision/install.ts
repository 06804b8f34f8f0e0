import { resolve } from "node:path";
import { EXIT } from "../../exit-code.ts";
import type { InstallOptions } from "../../install/install.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Shell } from "../../shell.ts";

export function addInstall(program: KvCommand, shell: Shell): void {
  program
    .command("install")
    .argument("<BUNDLE>", "this machine's directory from `kv init`")
    .summary("install a node as a systemd service")
    .description(
      "Checks this machine, creates the account quorate, copies the bundle to /etc/quorate, writes a systemd unit " +
        "and starts the node. It needs root. Repeat it to install renewed certificates: it never restarts a running " +
        "node, and keeps the data and your options in /etc/quorate/quorate.env.",
    )
    .option(
      "--data <DIR>",
      "data directory (default: the installed one, or /var/lib/quorate)",
      (path) => resolve(path),
    )
    .option("--dry-run", "run the checks and print the steps, but change nothing")
    .option(
      "--skip-check <NAME,…>",
      "skip checks: address (behind NAT), clock (without NTP), certificate or secret (for an older bundle)",
      (names: string, earlier?: string) => (earlier === undefined ? names : `${earlier},${names}`),
    )
    .examples("kv install n1 --dry-run", "kv install n1 --data /mnt/ssd/quorate")
    .run(async (output, source: string, flags: Omit<InstallOptions, "source">) => {
      const { install } = await import("../../install/install.ts");
      const { localMachine } = await import("../../install/machine.ts");
      await install({ ...flags, source }, localMachine(shell), output);
      return EXIT.ok;
    });
}
