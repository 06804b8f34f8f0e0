import "./traffic.css";
import { useState } from "preact/hooks";
import { Card } from "../../../parts/card.tsx";
import { nodes } from "../../node/nodes.ts";
import { GroupChart } from "./group-chart.tsx";
import { GROUPS } from "./measures.ts";
import { requests, shownNode } from "./requests.ts";
import type { Requests } from "./requests.ts";
import { TrafficTable } from "./traffic-table.tsx";

/** Request rates and latencies of the last few minutes. */
export function Traffic() {
  const stats = requests.value;
  return (
    <Card title="Requests" aside={<WhichNode />} class="traffic">
      {stats === undefined ? <p class="soft">No request data yet.</p> : <Charts stats={stats} />}
    </Card>
  );
}

function WhichNode() {
  return (
    <select
      aria-label="Filter requests by node"
      value={shownNode.value ?? ""}
      onChange={({ currentTarget: { value } }) => {
        shownNode.value = value === "" ? undefined : value;
      }}
    >
      <option value="">All nodes</option>
      {nodes.value?.nodes.map(({ node }) => (
        <option key={node} value={node}>
          {node}
        </option>
      ))}
    </select>
  );
}

const TIME = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });

function Charts({ stats }: { stats: Requests }) {
  const { endsAtMs, figures, intervalMs } = stats;
  const last = figures.length - 1;
  const [pointed, setPointed] = useState<number>();
  const at = Math.min(pointed ?? last, last);
  const seconds = intervalMs / 1_000;
  return (
    <div class="stack">
      <p class="small soft">
        {seconds} s interval ending at {TIME.format(endsAtMs - (last - at) * intervalMs)}
      </p>
      <div class="charts">
        {GROUPS.map((group) => (
          <GroupChart key={group.title} group={group} stats={stats} at={at} onPoint={setPointed} />
        ))}
      </div>
      <TrafficTable stats={stats} />
    </div>
  );
}
