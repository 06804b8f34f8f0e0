import { spawn, type SendHandle } from "node:child_process";
import type { Server } from "node:net";
import process from "node:process";
import { nodeProgram } from "./node-program.ts";

/** Given a raw handle, unlike a `Server`, the child does not listen, and so cannot take a client's connection. */
const ECHO = `process.on("message", (count, handle) => {
  while (count-- > 0) process.send("copy", handle);
  process.send("done");
}).send("ready")`;
/**
 * Runs the child, and kills it when standard input closes, which happens however this process ends. The child cannot
 * watch that itself: near a limit on tasks, Node.js hangs before it runs any code.
 */
const WATCHDOG = `"$0" -e "$1" & exec 3>&-; read -r _; kill -9 $!; wait`;
const TIMEOUT_MS = 20_000;

/** A descriptor for `Server.listen`. */
export interface SocketHandle {
  close(): void;
}

interface CopyOptions {
  readonly count: number;
  readonly signal: AbortSignal;
  /** Takes over the handle. */
  readonly onCopy: (handle: SocketHandle) => void;
}

/**
 * Duplicates the descriptor of a listening socket. Node.js has no `dup`, but each handle that arrives over an IPC channel
 * is a new descriptor. So a short-lived child process gets the socket, and sends it back `count` times.
 *
 * Settles when the child no longer holds the socket.
 * @throws if copies are missing, unless `signal` has aborted
 */
export async function copySocket(
  server: Server,
  { count, onCopy, signal }: CopyOptions,
): Promise<void> {
  const child = spawn("/bin/sh", ["-c", WATCHDOG, nodeProgram(), ECHO], {
    // The node's flags may name an inspector's port, or modules to preload.
    env: { ...process.env, NODE_OPTIONS: "" },
    stdio: ["pipe", "ignore", "ignore", "ipc"],
    // A terminal's signals are not meant for it.
    detached: true,
  });
  const end = (): void => void child.stdin?.destroy();
  const timer = setTimeout(end, TIMEOUT_MS);
  signal.addEventListener("abort", end);
  let missing = count;
  let cause: Error | undefined;
  child.on("message", (message, sent) => {
    // A socket that waited in the channel of a hung child would keep the port in use.
    if (message === "ready") {
      if (!signal.aborted)
        child.send(count, Reflect.get(server, "_handle") as SendHandle, () => {});
      return;
    }
    if (message === "done") {
      // Node.js drops a message whose handle the kernel could not deliver.
      if (missing > 0) cause = new Error("this process has no free descriptors");
      return end();
    }
    const handle = sent as unknown as SocketHandle;
    missing -= 1;
    if (signal.aborted) handle.close();
    else onCopy(handle);
  });
  child.on("error", (error) => (cause = error)).once("disconnect", end);
  await new Promise((resolve) => child.once("close", resolve));
  clearTimeout(timer);
  signal.removeEventListener("abort", end);
  if (missing > 0 && !signal.aborted)
    throw cause ?? new Error("the child process has failed or hangs");
}
