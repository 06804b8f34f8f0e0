import type { Op } from "./template.ts";

/** Connections to a target over which our own loops send. */
export interface Session {
  /** @returns why the request failed, or undefined if it succeeded. */
  send(op: Op, key: string): Promise<string | undefined>;
  close(): Promise<void>;
}
