import type { Traffic } from "../../../../ports/debug.ts";
import { isPartitioned, nodeStateOf } from "../../node/node-state.ts";
import { nodes } from "../../node/nodes.ts";
import type { NodeReport } from "../../node/nodes-response.ts";
import { rateText } from "../../../../health/traffic/figures.ts";
import { total } from "../../../../health/traffic/histogram.ts";
import { isOperator } from "../../node/user.ts";
import { DevButtons } from "./dev-buttons.tsx";
import type { DevNodeView } from "../../../../ports/dev-nodes.ts";

interface NodeCardProps {
  readonly report: NodeReport;
  readonly dev: DevNodeView | undefined;
  /** Whether this node serves the page. */
  readonly isServing: boolean;
  /** Further details, such as the zone; undefined if no node has any. */
  readonly facts: string | undefined;
}

/** The last characters of a name are never truncated, because long names often differ only there. */
const NAME_END = 5;

export function NodeCard({ report, dev, facts, isServing }: NodeCardProps) {
  const { node, reason, status, traffic } = report;
  const { tone, word } = nodeStateOf(report, dev, nodes.value);
  const rates = traffic === null ? [] : ratesOf(traffic);
  // A user who has stopped or partitioned a node of `kv dev` needs no explanation of why it is down.
  const isExpected =
    dev !== undefined && (dev.state !== "running" || isPartitioned(node, nodes.value ?? {}));
  const why = isExpected ? undefined : (reason ?? "–");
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
      {dev !== undefined && isOperator.value && <DevButtons dev={dev} />}
    </li>
  );
}

/** The request rates of one node, per second, oldest first. */
function ratesOf({ intervalMs, samples }: Traffic): readonly number[] {
  return samples.map(({ reads, writes }) => ((total(reads) + total(writes)) * 1_000) / intervalMs);
}
const WIDTH = 60;
const HEIGHT = 20;
/** The number of samples that a node keeps. It has fewer shortly after a start. */
const VALUES_MAX = 30;

/** The trend of the last few minutes. The caller shows the latest value as text. */
function Sparkline({ values }: { values: readonly number[] }) {
  const most = Math.max(...values, 1);
  const step = WIDTH / (VALUES_MAX - 1);
  const points = values.map((value, at) => {
    const y = HEIGHT - 1 - ((HEIGHT - 2) * value) / most;
    return `${(WIDTH - (values.length - 1 - at) * step).toFixed(1)},${y.toFixed(1)}`;
  });
  return (
    <svg
      class="sparkline"
      viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
      aria-hidden="true"
      preserveAspectRatio="none"
    >
      <polyline points={points.join(" ")} />
    </svg>
  );
}
