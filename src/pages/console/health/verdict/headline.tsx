import "./headline.css";
import { majorityProblem } from "../../node/node-state.ts";
import type { NodeReport } from "../../node/nodes-response.ts";
import { nodes } from "../../node/nodes.ts";
import { isStale, verdict } from "./current.ts";
import { Mark } from "./mark.tsx";

export function Headline() {
  const found = verdict.value;
  const all = nodes.value?.nodes ?? [];
  if (found === undefined) return null;
  return (
    <div class={`headline ${found.tone}`} role="status">
      <Mark tone={found.tone} />
      <div>
        <h1>{found.text}</h1>
        <p>{isStale.value ? "Showing the last known state" : readyText(all)}</p>
      </div>
    </div>
  );
}

function readyText(all: readonly NodeReport[]): string {
  const ready = all.filter(
    ({ state, status }) =>
      state === "ready" && (status === null || majorityProblem(status) === undefined),
  ).length;
  if (all.length > 1) return `${ready} of ${all.length} nodes are ready`;
  return ready === 1 ? "The node is ready" : "The node is not ready";
}
