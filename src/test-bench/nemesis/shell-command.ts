import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { closeSync, fstatSync, openSync, readSync, unlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

/** How much of the end of a failed command's stderr is shown. */
const STDERR_BYTES_MAX = 2_000;

export interface CommandOptions {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs: number;
}

/**
 * Runs a command in a session of its own, so that a terminal's Ctrl-C does not reach it.
 *
 * @throws Error with the end of its stderr, if it fails or is killed at the time limit
 */
export async function runShellCommand(
  command: string,
  { env, timeoutMs }: CommandOptions,
): Promise<void> {
  const stderr = openUnlinkedFile();
  const child = spawn("/bin/sh", ["-c", command], {
    env,
    detached: true,
    stdio: ["ignore", "ignore", stderr],
  });
  const kill = (): void => killGroup(child.pid);
  let hasTimedOut = false;
  const timer = setTimeout(() => {
    hasTimedOut = true;
    kill();
  }, timeoutMs);
  // First among the listeners: a fault must not take effect after a later listener has healed.
  process.prependListener("exit", kill);
  try {
    const [code, signal] = (await once(child, "exit")) as [number | null, string | null];
    if (code === 0) return;
    const ending = code === null ? `was killed by ${signal}` : `exited with ${code}`;
    const how = hasTimedOut ? `did not finish within ${timeoutMs / 1_000} s` : ending;
    const text = tailOf(stderr);
    throw new Error(text === "" ? how : `${how}: ${text}`);
  } finally {
    clearTimeout(timer);
    process.off("exit", kill);
    closeSync(stderr);
  }
}

/** Not a pipe: a server that the command starts inherits its stderr, and must outlive this process. */
function openUnlinkedFile(): number {
  const path = join(tmpdir(), `kv-nemesis-${randomUUID()}`);
  const file = openSync(path, "ax+", 0o600);
  unlinkSync(path);
  return file;
}

function killGroup(leader: number | undefined): void {
  try {
    if (leader !== undefined) process.kill(-leader, "SIGKILL");
  } catch {
    // It has just exited.
  }
}

function tailOf(file: number): string {
  const { size } = fstatSync(file);
  const bytes = new Uint8Array(Math.min(size, STDERR_BYTES_MAX));
  readSync(file, bytes, 0, bytes.length, size - bytes.length);
  return new TextDecoder().decode(bytes).trim();
}
