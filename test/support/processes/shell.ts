import { setMaxListeners } from "node:events";
import { PassThrough } from "node:stream";
import { run } from "../../../src/cli/program.ts";
import type { Shell } from "../../../src/cli/shell.ts";

export interface CommandResult {
  readonly exitCode: number;
  readonly stdout: Buffer;
  readonly stderr: string;
}

export interface RunOptions {
  /** A stream stays open until its owner ends it. */
  readonly stdin?: string | Uint8Array | PassThrough;
  readonly env?: Readonly<Record<string, string>>;
  /** stdout and stderr are a terminal. */
  readonly terminal?: boolean;
  readonly signal?: AbortSignal;
}

/** Runs `kv …` inside the test process, with its own streams. */
export async function kv(
  argv: readonly string[],
  options: RunOptions = {},
): Promise<CommandResult> {
  const { stdin = "", env = {}, terminal = false, signal } = options;
  const [stdout, stderr] = [new PassThrough(), new PassThrough()];
  const input = stdin instanceof PassThrough ? stdin : new PassThrough().end(stdin);
  const ownSignal = signal ?? new AbortController().signal;
  setMaxListeners(0, ownSignal);
  const shell = {
    ...idleShell(),
    stdin: input,
    stdout: Object.assign(stdout, { isTTY: terminal }),
    stderr: Object.assign(stderr, { isTTY: terminal }),
    env,
    signal: ownSignal,
  };
  const [out, err] = [collect(stdout), collect(stderr)];
  const exitCode = await run(argv, shell);
  stdout.end();
  stderr.end();
  return { exitCode, stdout: await out, stderr: (await err).toString() };
}

/** For a program whose commands are inspected, not run. */
export function idleShell(): Shell {
  return {
    stdin: new PassThrough(),
    stdout: new PassThrough(),
    stderr: new PassThrough(),
    env: {},
    signal: new AbortController().signal,
    takeSignals: () => ({ [Symbol.dispose]: () => undefined }),
    openReadEnd: () =>
      Object.assign(new AbortController().signal, { [Symbol.dispose]: () => undefined }),
    mainFile: "/nowhere/main.js",
  };
}

async function collect(stream: PassThrough): Promise<Buffer> {
  return Buffer.concat(await stream.toArray());
}
