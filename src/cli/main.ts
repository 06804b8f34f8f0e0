#!/usr/bin/env node
import process from "node:process";
import { isatty } from "node:tty";
import { useCompileCache } from "./compile-cache.ts";
import { EXIT, Interrupted } from "./exit-code.ts";
import { fileError } from "./files/file-error.ts";
import { openReadEnd, openStdout } from "./output/stdout.ts";

const NODE_OLDEST = "26.15.0";

const unsupported = unsupportedPlatform(process.platform, process.versions.node);
if (unsupported !== undefined) {
  process.stderr.write(`kv: ${unsupported}\n`);
  process.exit(EXIT.internal);
}
// A node starts rarely, and its home directory may be its data directory.
if (!process.argv.includes("serve")) useCompileCache(process.env);
// Loaded only now, because it may not load on an unsupported version.
const { run } = await import("./program.ts");

const interruption = new AbortController();
/** Receives the signals while kv runs another program. */
let taker: ((signal: NodeJS.Signals) => void) | undefined;
const interrupt = (signal: NodeJS.Signals, cause: string = signal): void => {
  if (taker !== undefined) return taker(signal);
  if (interruption.signal.aborted) process.exit(EXIT.interrupted);
  interruption.abort(new Interrupted(cause));
};
process.on("SIGINT", () => interrupt("SIGINT"));
process.on("SIGTERM", () => interrupt("SIGTERM"));
// SIGHUP stops the process only if it has a terminal. Without one (a service, nohup) the signal comes from log rotation
// or from an unrelated terminal, and must be ignored here because Node.js resets the disposition that nohup set.
const hasTerminal = [0, 1, 2].some((file) => isatty(file));
process.on("SIGHUP", (cause) => {
  // The kernel and the shell may both send it, and the second must not cut the first short.
  if (hasTerminal && !interruption.signal.aborted) interrupt(cause);
});
// A channel to the parent process (kv dev, the tests) closes when the parent ends, however it ends.
// Nothing else would stop this process then.
if (process.channel !== undefined)
  process.once("disconnect", () => interrupt("SIGTERM", "the parent process has ended"));

function takeSignals(listener: (signal: NodeJS.Signals) => void): Disposable {
  // Without a terminal the program has its own process group, and would keep running while SIGTSTP stops kv.
  const others = ["SIGQUIT", "SIGUSR1", "SIGUSR2", ...(hasTerminal ? [] : ["SIGTSTP"])];
  taker = listener;
  for (const signal of others) process.on(signal, listener);
  return {
    [Symbol.dispose]: () => {
      taker = undefined;
      for (const signal of others) process.off(signal, listener);
    },
  };
}

const stdout = openStdout();
stdout.on("error", (error: NodeJS.ErrnoException) => {
  // The reader has closed the pipe. A command that keeps writing gets the error from its write.
  if (error.code === "EPIPE") return;
  process.stderr.write(`kv: ${fileError("write", "stdout", error).message}\n`);
  process.exit(EXIT.internal);
});

// A closed stderr does not change the outcome. EIO means that the terminal is closed.
process.stderr.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE" && error.code !== "EIO") process.exit(EXIT.internal);
});

const exitCode = await run(process.argv.slice(2), {
  stdin: process.stdin,
  stdout,
  stderr: process.stderr,
  env: process.env,
  signal: interruption.signal,
  takeSignals,
  openReadEnd,
  mainFile: import.meta.filename,
});
// Exit explicitly: a stuck fsync or an open stdin would keep the event loop alive.
process.exit(exitCode);

/**
 * Older versions of Node.js must be rejected although they may start: early releases of 26, for example, silently drop all
 * but the first frame of a zstd file.
 * @returns why kv cannot run here; undefined if it can
 */
function unsupportedPlatform(platform: string, nodeVersion: string): string | undefined {
  if (platform === "win32") {
    return "Windows is not supported. Install WSL (https://learn.microsoft.com/windows/wsl/install), and install Quorate there.";
  }
  const [major = 0, minor = 0, patch = 0] = nodeVersion
    .split(".")
    .map((part, at) => Number.parseInt(part) - Number(NODE_OLDEST.split(".")[at]));
  return (major || minor || patch) < 0
    ? `Node.js ${NODE_OLDEST} or newer is needed; this is v${nodeVersion}`
    : undefined;
}
