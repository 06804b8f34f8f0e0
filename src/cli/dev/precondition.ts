import type { DevAction, DevNodeView } from "../../ports/dev-nodes.ts";

/** Why the action is not possible on this node; undefined if it is possible or has no effect. */
export function unmetPrecondition(
  action: DevAction,
  { node, state }: DevNodeView,
  nodes: readonly DevNodeView[],
): string | undefined {
  switch (action) {
    case "kill":
    case "pause": {
      if (state === "ended" && action === "pause") return `${node} has exited`;
      const isLast = nodes.every((other) => other.node === node || other.state !== "running");
      if (state !== "running" || !isLast) return undefined;
      return `${node} is the last running node: start or resume another one first, or stop all with Ctrl-C in the terminal of kv dev`;
    }
    case "resume":
      return state === "ended" ? `${node} has exited: start it instead` : undefined;
    case "start":
      return state === "paused" ? `${node} is paused: resume it instead` : undefined;
  }
}
