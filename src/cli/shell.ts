import type { Readable, Writable } from "node:stream";
import { hasErrno } from "../node/io/files/has-errno.ts";

/** What the shell gives a command. Tests give it streams of their own. */
export interface Shell {
  readonly stdin: Readable & { readonly isTTY?: boolean; readonly fd?: number };
  readonly stdout: Writable & {
    readonly isTTY?: boolean;
    readonly columns?: number;
    readonly rows?: number;
    /** Set if it is a file. */
    readonly makePrivate?: () => void;
  };
  readonly stderr: Writable & { readonly isTTY?: boolean };
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Aborts with `Interrupted` at the first signal that ends the process; a second one ends it immediately. */
  readonly signal: AbortSignal;
  /** Passes signals to `listener` instead of ending the process, until the result is disposed of. */
  readonly takeSignals: (listener: (signal: NodeJS.Signals) => void) => Disposable;
  /** For commands that wait: aborts when the reader of stdout has exited. The caller disposes of it. */
  readonly openReadEnd: () => AbortSignal & Disposable;
  /** The entry point's file, for commands that spawn kv again. */
  readonly mainFile: string;
}

/** Like {@link write}, but a closed pipe is no error: it must not change the outcome. */
export async function report(stream: Writable, data: string | Uint8Array): Promise<void> {
  try {
    await write(stream, data);
  } catch (error) {
    if (!hasErrno(error, "EPIPE")) throw error;
  }
}

/** Resolves when the stream has taken the bytes, so that a slow reader slows the writer. */
export function write(stream: Writable, data: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(data, (error) => (error ? reject(error) : resolve()));
  });
}
