import { execFile } from "node:child_process";
import { get } from "node:https";
import process from "node:process";
import type { Address } from "../../core/address.ts";
import { packageFolder } from "../../node/io/files/package-folder.ts";
import { reachableAddress } from "../../node/io/listen.ts";
import type { Shell } from "../shell.ts";

/** `systemctl start` may wait a minute for the clock, and 90 s for a disk. */
const COMMAND_TIMEOUT_MS = 180_000;
const PROBE_TIMEOUT_MS = 5_000;

export interface Account {
  readonly uid: number;
  readonly gid: number;
}

interface RunOptions extends Partial<Account> {
  readonly env?: Shell["env"];
}

/** What `kv install` uses of the operating system. */
export interface Machine {
  /** The directory that contains /etc and /var. */
  readonly root: string;
  readonly isSuperuser: boolean;
  readonly nodeProgram: string;
  readonly packageFolder: string;
  /** The text is the command's output, or why it failed. */
  run(command: readonly string[], options?: RunOptions): Promise<{ ok: boolean; text: string }>;
  isAlive(listen: Address): Promise<boolean>;
}

export function localMachine({ env, signal }: Shell): Machine {
  // After `su`, PATH lacks the directory of useradd.
  const PATH = `${env["PATH"] ?? "/usr/bin"}:/usr/sbin:/sbin`;
  const defaults = { env: { ...env, PATH }, cwd: "/", timeout: COMMAND_TIMEOUT_MS, signal };
  return {
    root: "/",
    isSuperuser: process.getuid?.() === 0,
    nodeProgram: process.execPath,
    packageFolder: packageFolder(),
    run: ([program = "", ...args], options) =>
      new Promise((resolve, reject) => {
        execFile(program, args, { ...defaults, ...options }, (error, stdout, stderr) => {
          if (signal.aborted) reject(signal.reason);
          else resolve({ ok: !error, text: (error ? stderr || error.message : stdout).trim() });
        });
      }),
    isAlive: (listen) =>
      new Promise((resolve) => {
        // The request has no credentials and stays on this machine, so the certificate need not name the address.
        const options = { ...reachableAddress(listen), rejectUnauthorized: false, agent: false };
        get({ ...options, path: "/livez", signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) })
          .on("response", (response) => resolve(response.resume().statusCode === 200))
          .on("error", () => resolve(false));
      }),
  };
}
