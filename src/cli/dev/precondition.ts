import type { DevAction, DevNodeView } from "../../ports/dev-nodes.ts";

/** Why this cannot be done with a node; undefined: it can, or there is nothing to do. */
export function unmetPrecondition(
  action: DevAction,
  { node, state }: DevNodeView,
  nodes: readonly DevNodeView[],
): string | undefined {
  switch (action) {
    case "kill":
    case "pause": {
      if (state === "ended" && action === "pause") return `${node} has ended`;
      const isLast = nodes.every((other) => other.node === node || other.state !== "running");
      if (state !== "running" || !isLast) return undefined;
      return `${node} is the last node that runs: start or resume another one first, or stop all with Ctrl-C in the terminal of kv dev`;
    }
    case "resume":
      return state === "ended" ? `${node} has ended: start it instead` : undefined;
    case "start":
      return state === "paused" ? `${node} is paused: resume it instead` : undefined;
  }
}
