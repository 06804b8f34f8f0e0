import type { DevNetwork, NetworkChange } from "../../core/membership/dev-network.ts";
import type { DevAction, DevNodeView } from "../../ports/dev-nodes.ts";

/** How long `kv dev` waits for a node to apply a change of the network. A node may be hung, or still starting. */
export const APPLY_TIMEOUT_MS = 5_000;

export type FromNode =
  /** The node accepts requests, and has received the list of nodes. */
  | { readonly kind: "serving" }
  /** Responds to `probe`, but only if the node reaches every member of a cluster that has finished forming. */
  | { readonly kind: "joined" }
  | DevRequest
  | NetworkRequest
  /** The node has applied this version of the network. */
  | { readonly kind: "applied"; readonly version: number }
  /** The node has responded to the client that requested the action. */
  | { readonly kind: "answered"; readonly id: number };

interface Request {
  readonly id: number;
  /** Wall-clock time. If Ctrl-Z suspends `kv dev`, it must not carry out stale requests when it resumes. */
  readonly expiresAt: number;
}

export interface DevRequest extends Request {
  readonly kind: "ask";
  readonly node: string;
  readonly action: DevAction;
}

export interface NetworkRequest extends Request {
  readonly kind: "change-network";
  readonly change: NetworkChange;
}

export type ToNode =
  | { readonly kind: "network"; readonly network: DevNetwork; readonly version: number }
  | { readonly kind: "nodes"; readonly nodes: readonly DevNodeView[] }
  | { readonly kind: "probe" }
  | { readonly kind: "done"; readonly id: number }
  | { readonly kind: "failed"; readonly id: number; readonly why: string };

const TO_NODE: readonly unknown[] = [
  "network",
  "nodes",
  "probe",
  "done",
  "failed",
] satisfies ToNode["kind"][];

/** Filters messages, because another parent program may send unrelated ones. */
export function isToNode(message: unknown): message is ToNode {
  return (
    typeof message === "object" &&
    message !== null &&
    "kind" in message &&
    TO_NODE.includes(message.kind)
  );
}
