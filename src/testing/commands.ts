// The calls of a `MemoryCluster`'s methods as messages, which can cross to a thread.
import { KvError, messageOf, type ErrorCode } from "../core/errors.ts";
import type { MemoryCluster, Roster } from "./memory-cluster.ts";

export type Method = Exclude<keyof MemoryCluster, "roster">;

export interface Command {
  readonly method: Method;
  readonly parameters: readonly unknown[];
}

export type Response = { readonly roster: Roster | undefined } & (
  | { readonly result: unknown }
  | { readonly code: ErrorCode; readonly detail: string }
);

export type SendCommand = (command: Command) => Promise<Response>;

/** @param create called for the first command, so that its errors become a response too */
export function commandsOf(create: () => MemoryCluster): SendCommand {
  let cluster: MemoryCluster | undefined;
  return async ({ method, parameters }) => {
    try {
      cluster ??= create();
      const result: unknown = await Reflect.apply(cluster[method], cluster, parameters);
      return { result, roster: cluster.roster };
    } catch (error) {
      const code = error instanceof KvError ? error.code : "internal";
      return { code, detail: messageOf(error), roster: cluster?.roster };
    }
  };
}
