import type { DevNode, NodeReport } from "../../node/nodes-response.ts";
import { rateText } from "../traffic/figures.ts";
import { DevButtons } from "./dev-buttons.tsx";
import { nodeStateOf } from "../../node/node-state.ts";
import { ratesOf } from "./rates.ts";
import { Sparkline } from "./sparkline.tsx";

interface NodeCardProps {
  readonly report: NodeReport;
  readonly dev: DevNode | undefined;
  /** Whether this node serves the page. */
  readonly isServing: boolean;
  /** Further details, such as the zone; undefined if no node has any. */
  readonly facts: string | undefined;
}

/** The last characters of a name are never truncated, because long names often differ only there. */
const NAME_END = 5;

export function NodeCard({ report, dev, facts, isServing }: NodeCardProps) {
  const { node, reason, status, traffic } = report;
  const { tone, word } = nodeStateOf(report, dev);
  const rates = traffic === null ? [] : ratesOf(traffic);
  // A user who has stopped a node of `kv dev` needs no explanation of why it is down.
  const why = dev === undefined || dev.state === "running" ? (reason ?? "–") : undefined;
  return (
    <li class={`node ${tone} ${status?.role === "coordinator" ? "dataless" : ""}`}>
      <h3 title={node} aria-label={node}>
        <span class="name">
          <span>{node.slice(0, -NAME_END)}</span>
          <span>{node.slice(-NAME_END)}</span>
        </span>
        {isServing && <small>this page</small>}
      </h3>
      <p class="state">{word}</p>
      {facts !== undefined && <p class="small soft facts">{facts || "\u00a0"}</p>}
      {rates.length === 0 ? (
        <p class="small soft rate" title={why}>
          {why}
        </p>
      ) : (
        <div class="rate">
          <Sparkline values={rates} />
          <span>
            <strong>{rateText(rates.at(-1) ?? 0)}</strong>
            <span class="small soft">/s</span>
          </span>
        </div>
      )}
      {dev !== undefined && <DevButtons dev={dev} />}
    </li>
  );
}
