import { waitFor } from "./real-kv.ts";
import { kv } from "./shell.ts";

/**
 * Waits until `kv status` reports a healthy cluster. On a busy machine a peer may briefly be
 * suspect.
 *
 * @returns the command's output
 */
export async function waitUntilHealthy(env: Readonly<Record<string, string>>): Promise<string> {
  return waitFor("a healthy cluster", async () => {
    const { exitCode, stdout } = await kv(["status"], { env });
    return exitCode === 0 ? stdout.toString() : undefined;
  });
}
