import { spawn, type ChildProcessByStdio } from "node:child_process";
import type { Writable } from "node:stream";
import type { Output } from "../output/output.ts";
import type { Root } from "./process-tree.ts";

/**
 * The second `read` ends only when kv does. With /proc, the script then also kills the command's session, and the
 * processes with its marker in kv's session. It makes three passes, because they may fork meanwhile.
 */
const SCRIPT = `
session_of() { read -r stat <"$1/stat" && set -- \${stat##*) } && session=$4; }
session_of /proc/$PPID; shared=$session
read -r target marker || exit
read -r _
kill -s KILL -- "$target"
for _ in 1 2 3; do
  for path in /proc/[0-9]*; do
    session_of "$path" || continue
    if [ "-$session" = "$target" ] || { [ "$session" = "$shared" ] && grep -qF "$marker" "$path/environ"; }; then
      kill -s KILL "\${path#/proc/}"
    fi
  done
done`;

/** A process that kills the command if kv itself is killed, which ends the renewals. */
export class Watchdog implements Disposable {
  readonly #process: ChildProcessByStdio<Writable, null, null>;

  private constructor(process: ChildProcessByStdio<Writable, null, null>) {
    this.#process = process;
  }

  /** In its own session, so that no signal for kv's process group ends it. */
  static start(output: Output): Watchdog {
    const shell = spawn("/bin/sh", ["-c", SCRIPT], {
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
    });
    const warn = (error: Error): void =>
      void output.warn(`the command will not be stopped if kv is killed: ${error.message}`);
    shell.on("error", warn).stdin.on("error", warn);
    return new Watchdog(shell);
  }

  watch({ pid, leadsSession, marker }: Root): void {
    this.#process.stdin.write(`${leadsSession ? -pid : pid} ${marker}\n`);
  }

  [Symbol.dispose](): void {
    this.#process.kill("SIGKILL");
  }
}
