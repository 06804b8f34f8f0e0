import type { Link } from "../links/links.ts";
import type { Proxies } from "../links/proxies.ts";
import type { LocalContext } from "./local-faults.ts";

/** What a nemesis can do to one node. */
export const FAULT_KINDS = ["partition", "kill", "pause", "kill-worker"] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

/** The action that undoes each fault. A node replaces its workers by itself. */
export const INVERSES = {
  partition: "heal",
  kill: "start",
  pause: "resume",
  "kill-worker": undefined,
} as const;
export type Action = FaultKind | NonNullable<(typeof INVERSES)[FaultKind]>;

/** What a nemesis can act on. */
export interface Reach {
  readonly nodes: readonly string[];
  readonly faults: readonly FaultKind[];
  /** The client URL of each node, if the nemesis knows them. */
  readonly endpoints?: readonly string[] | undefined;
  /** Those of a test without `--faults`. Default: all. */
  readonly defaultFaults?: readonly FaultKind[] | undefined;
  /** The nemesis works through the nodes, so it cannot stop all of them. */
  readonly needsRunningNode?: boolean | undefined;
  /** Set if the links between the nodes pass through proxies of this process. */
  readonly proxies?: Proxies | undefined;
  /** Set if this process has started the nodes, and their data is disposable. */
  readonly local?: Pick<LocalContext, "nodes" | "clocks"> | undefined;
}

/** How faults reach one kind of cluster. */
export interface FaultActions extends Reach {
  /** Cuts any links, until the next `heal`. undefined if the nemesis can only isolate a node. @throws NemesisError */
  readonly cut?: ((links: readonly Link[]) => Promise<void>) | undefined;
  /** Ends within a time limit. An inverse also succeeds if its fault is not active. @throws NemesisError */
  perform(action: Action, node: string): Promise<void>;
}

export class NemesisError extends Error {
  override readonly name: string = "NemesisError";
}

/** The nemesis cannot be used as given. No fault was injected. */
export class InvalidNemesis extends NemesisError {
  override readonly name = "InvalidNemesis";
}
