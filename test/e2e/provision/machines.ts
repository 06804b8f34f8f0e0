import { execFile } from "node:child_process";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { Network } from "../../jepsen-like/nemesis/network.ts";
import { OWNER_VARIABLE } from "../../support/processes/cluster-node.ts";
import { networkName } from "../../support/processes/leftovers.ts";
import { attempt, run } from "../../support/processes/run.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const WORKSTATION = 9;
const NUMBERS = [1, 2, 3, 4, 5, WORKSTATION];
const SCRIPT_TIMEOUT_MS = 600_000;

/**
 * The manual's machines 10.0.0.1 to 10.0.0.5, and a workstation. Each is a home directory and a network namespace
 * without a default route. Three scripts stand in for programs: `ssh` runs its command in the machine's namespace and
 * home directory, `scp` is `cp` to or from that directory, and `sudo` only runs its arguments.
 */
export class Machines implements Disposable {
  readonly #network = new Network(NUMBERS.map((number) => `n${number}`));
  readonly #root = temporaryFolder();
  readonly #path: string;
  /** The workstation's home directory. */
  readonly home = join(this.#root, `10.0.0.${WORKSTATION}`);

  /** @param bin the directory that contains `kv` */
  constructor(bin: string) {
    const root = this.#root;
    chmodSync(root, 0o755); // nginx's workers run as nobody
    this.#path = [root, bin, process.env["PATH"]].join(":");
    for (const number of NUMBERS) {
      mkdirSync(join(root, `10.0.0.${number}`));
      run("ip", "-n", namespaceOf(number), "address", "add", `10.0.0.${number}/24`, "dev", "eth0");
    }
    const scripts = {
      ssh: `[ "$1" != -t ] || shift; host=$1; shift; export HOME=${root}/$host; cd; exec nsenter --net=/run/netns/${namespaceOf("${host##*.}")} bash -ec "$*" </dev/null`,
      scp: `case $2 in *:*) exec cp "$1" "${root}/\${2%:*}/\${2#*:}" "$3";; esac; exec cp "$1" "$2" "${root}/\${3%:}"`,
      sudo: 'exec "$@"',
    };
    for (const [name, text] of Object.entries(scripts))
      writeFileSync(join(root, name), `#!/bin/sh -e\n${text}\n`, { mode: 0o755 });
  }

  /** Runs a script on the workstation. @returns its stdout */
  async run(script: string): Promise<string> {
    const env = { PATH: this.#path, [OWNER_VARIABLE]: String(process.pid) };
    const args = [`10.0.0.${WORKSTATION}`, script];
    const { stdout } = await promisify(execFile)(join(this.#root, "ssh"), args, {
      env,
      timeout: SCRIPT_TIMEOUT_MS,
    }).catch((error: Error & { readonly stdout: string }) =>
      Promise.reject(new Error(error.message + error.stdout)),
    );
    return stdout;
  }

  /** Takes the link down first, so that no TCP reset leaves the machine. */
  powerOff(number: number): void {
    run("ip", "-n", namespaceOf(number), "link", "set", "eth0", "down");
    for (const pid of run("ip", "netns", "pids", namespaceOf(number)).match(/\d+/g) ?? [])
      attempt(() => process.kill(Number(pid), "SIGKILL"));
  }

  powerOn(number: number): void {
    run("ip", "-n", namespaceOf(number), "link", "set", "eth0", "up");
  }

  [Symbol.dispose](): void {
    for (const number of NUMBERS) this.powerOff(number);
    this.#network[Symbol.dispose]();
  }
}

function namespaceOf(number: number | string): string {
  return `${networkName(process.pid)}-n${number}`;
}
