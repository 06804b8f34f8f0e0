import type { DevAction, DevNodeView } from "../../ports/dev-nodes.ts";

/** So long a start counts as failed if the node ends. Afterwards it goes on without anybody who waits for it. */
export const START_NOTICED_MS = 10_000;

/** What a node tells `kv dev` over the channel between their processes. */
export type FromNode =
  /** It takes requests, and knows what `kv dev` runs. */
  | { readonly kind: "serving" }
  | DevRequest
  /** The client that had asked for it knows that it will be done. */
  | { readonly kind: "answered"; readonly id: number };

export interface DevRequest {
  readonly kind: "ask";
  readonly id: number;
  readonly node: string;
  readonly action: DevAction;
  /** By the clock of this machine. Ctrl-Z stops `kv dev`, and later nobody waits for this any more. */
  readonly expiresAt: number;
}

/** What `kv dev` tells each node. */
export type ToNode =
  | { readonly kind: "nodes"; readonly nodes: readonly DevNodeView[] }
  | { readonly kind: "done"; readonly id: number }
  | { readonly kind: "failed"; readonly id: number; readonly why: string };

const TO_NODE: readonly unknown[] = ["nodes", "done", "failed"] satisfies ToNode["kind"][];

/** Other programs that start a node may have messages of their own, and mean something else. */
export function isToNode(message: unknown): message is ToNode {
  return (
    typeof message === "object" &&
    message !== null &&
    "kind" in message &&
    TO_NODE.includes(message.kind)
  );
}
