import type { DevNode, NodeReport } from "../../node/nodes-response.ts";
import { rateText } from "../traffic/figures.ts";
import { DevButtons } from "./dev-buttons.tsx";
import { nodeStateOf } from "../../node/node-state.ts";
import { ratesOf } from "./rates.ts";
import { Sparkline } from "./sparkline.tsx";

interface NodeCardProps {
  readonly report: NodeReport;
  readonly dev: DevNode | undefined;
  /** Whether it serves this page. */
  readonly isServing: boolean;
  /** What else is to be told of it: its zone, for example. undefined: of no node there is anything. */
  readonly facts: string | undefined;
}

/** Long names often differ at their end only, so it is never cut off. */
const NAME_END = 5;

export function NodeCard({ report, dev, facts, isServing }: NodeCardProps) {
  const { node, reason, status, traffic } = report;
  const { tone, word } = nodeStateOf(report, dev);
  const rates = traffic === null ? [] : ratesOf(traffic);
  // Whoever has stopped a node of `kv dev` knows why it does not answer.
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
