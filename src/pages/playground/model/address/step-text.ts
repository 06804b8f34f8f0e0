import type { Settings } from "../cluster/settings.ts";
import { AHEAD_MS_MAX, NODE_ACTIONS } from "../run/step.ts";
import type { Step } from "../run/step.ts";

/** Encodes a step so that it needs no escaping in a URL: `write.1`, `cut.1.3`, `clock.3.60000`. */
export function textOfStep(step: Step): string {
  switch (step.kind) {
    case "cut":
    case "join":
      return [step.kind, ...step.nodes].join(".");
    case "clock":
      return `clock.${step.node}.${step.aheadMs}`;
    case "sizes":
      return `sizes.${step.r}.${step.w}`;
    case "crowd":
      return `crowd.${step.isRunning ? 1 : 0}`;
    case "read":
    case "write":
    case "pause":
    case "resume":
    case "kill":
    case "start":
    case "break":
      return `${step.kind}.${step.node}`;
  }
}

/** @returns undefined if the step is invalid for these settings */
export function parseStep(text: string, { n, nodes }: Settings): Step | undefined {
  const [kind, ...rest] = text.split(".");
  if (!rest.every((digits) => /^-?\d{1,7}$/.test(digits))) return undefined;
  const [a = 0, b = 0] = rest.map(Number);
  const count = rest.length;
  const isNode = (number: number): boolean => number >= 1 && number <= nodes;
  const isSize = (number: number): boolean => number >= 1 && number <= n;
  if (kind === "sizes")
    return count === 2 && isSize(a) && isSize(b) ? { kind, r: a, w: b } : undefined;
  if (kind === "crowd")
    return count === 1 && (a === 0 || a === 1) ? { kind, isRunning: a === 1 } : undefined;
  if (!isNode(a)) return undefined;
  if (kind === "cut" || kind === "join") {
    return count === 2 && isNode(b) && a !== b ? { kind, nodes: [a, b] } : undefined;
  }
  if (kind === "clock") {
    return count === 2 && Math.abs(b) <= AHEAD_MS_MAX ? { kind, node: a, aheadMs: b } : undefined;
  }
  if (count !== 1) return undefined;
  if (kind === "read" || kind === "write") return { kind, node: a };
  const action = NODE_ACTIONS.find((it) => it === kind);
  return action && { kind: action, node: a };
}
