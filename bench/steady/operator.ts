import { setTimeout as sleep } from "node:timers/promises";
import { kv } from "../../test/support/processes/real-kv.ts";

const STATUS_PAUSE_MS = 250;
/** How long to wait for a healthy status before giving up. */
const STATUS_MS_MAX = 90_000;

/** Follows the operations manual, using `kv`. */
export class Operator {
  readonly #command: string;
  readonly #env: Readonly<Record<string, string>>;

  /** @param command the path of `kv` */
  constructor(command: string, env: Readonly<Record<string, string>>) {
    this.#command = command;
    this.#env = env;
  }

  /** @returns the command's output. @throws with its error output if it fails */
  async run(...argv: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.#kv(argv);
    if (exitCode !== 0) throw new Error(`kv ${argv.join(" ")} ended with ${exitCode}: ${stderr}`);
    return stdout.toString();
  }

  /** Waits until the cluster is healthy. @returns how many seconds that took */
  async untilHealthy(): Promise<number> {
    const began = performance.now();
    for (;;) {
      const { exitCode, stdout, stderr } = await this.#kv(["status"]);
      const ms = performance.now() - began;
      if (exitCode === 0) return ms / 1_000;
      if (ms > STATUS_MS_MAX) {
        const printed = `${stdout.toString()}${stderr}`;
        throw new Error(`${this.#command} status still ends with ${exitCode}:\n${printed}`);
      }
      await sleep(STATUS_PAUSE_MS);
    }
  }

  #kv(argv: readonly string[]): ReturnType<typeof kv> {
    return kv(argv, { command: this.#command, env: this.#env });
  }
}
