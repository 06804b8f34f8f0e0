import { sleep, type Clock } from "../../ports/clock.ts";

export interface DrainOptions {
  /** How long the node keeps serving after it has announced its shutdown. */
  readonly noticeMs: number;
  /** The time limit for the rest of the drain. */
  readonly timeoutMs: number;
}

export interface DrainModules {
  readonly clock: Clock;
  /** The server that clients connect to. */
  readonly edge: {
    /** Stops accepting connections, and resolves when all responses in flight have been sent. */
    drain(): Promise<void>;
    /** Closes the remaining connections. */
    abort(): void;
  };
  readonly operations: {
    /** Resolves when no operation is in flight. */
    idle(): Promise<void>;
  };
}

/**
 * The first step of a graceful shutdown: lets the client requests in flight finish. The node already reports the state
 * `draining`, and keeps serving for `noticeMs`, so that load balancers notice before it stops listening. Finishes
 * within noticeMs + timeoutMs, regardless of what clients and peers do.
 * @returns whether all requests finished before the timeout.
 */
export async function drain(options: DrainOptions, modules: DrainModules): Promise<boolean> {
  const { clock, edge, operations } = modules;
  if (options.noticeMs > 0) await sleep(clock, options.noticeMs);
  return new Promise((resolve, reject) => {
    const timer = clock.after(options.timeoutMs, () => {
      edge.abort();
      resolve(false);
    });
    edge
      .drain()
      .then(() => operations.idle())
      .finally(() => timer.cancel())
      .then(() => resolve(true), reject);
  });
}
