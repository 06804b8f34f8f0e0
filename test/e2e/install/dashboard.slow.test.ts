import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { startCluster } from "../../support/processes/cluster.ts";
import { addMirror } from "../../support/http/add-mirror.ts";
import { needs } from "../../support/needs.ts";
import { startPrometheus } from "../../support/processes/prometheus.ts";
import { waitFor } from "../../support/processes/real-kv.ts";

const DEPLOY = join(import.meta.dirname, "..", "..", "..", "deploy");
const RULES = join(DEPLOY, "prometheus", "rules");
const LOAD_PAUSE_MS = 20;

/** Dashboard queries that may return no data on a healthy cluster, and why. */
const EMPTY_WHEN_HEALTHY: ReadonlyMap<string, string> = new Map([
  ['sum by (severity) (ALERTS{alertstate="firing",job="$job"})', "no alert fires"],
  [
    'sum by (round, result) (rate(kv_round_duration_seconds_count{job="$job",instance=~"$instance",result!="met"}[$__rate_interval]))',
    "every round meets its quorum",
  ],
  [
    'sum by (peer, result) (rate(kv_replica_answers_total{job="$job",instance=~"$instance",result!="ok"}[$__rate_interval]))',
    "no replica fails",
  ],
  [
    'sum by (op) (rate(kv_spare_requests_total{job="$job",instance=~"$instance"}[$__rate_interval]))',
    "no replica is silent",
  ],
  [
    'sum by (result) (rate(kv_hedges_total{job="$job",instance=~"$instance"}[$__rate_interval]))',
    "no replica is silent",
  ],
  [
    'sum by (instance, bound) (rate(kv_bound_exceeded_total{job="$job",instance=~"$instance"}[$__rate_interval]))',
    "nothing is refused",
  ],
  [
    'sum by (cause) (rate(kv_transaction_restarts_total{job="$job",instance=~"$instance"}[$__rate_interval]))',
    "no transactions conflict",
  ],
  [
    'sum by (outcome) (rate(kv_transactions_resolved_total{job="$job",instance=~"$instance"}[$__rate_interval]))',
    "no coordinator fails",
  ],
]);

const DASHBOARD = JSON.parse(
  readFileSync(join(DEPLOY, "grafana", "dashboards", "quorate.json"), "utf8"),
) as {
  readonly panels: readonly { readonly targets?: readonly { readonly expr: string }[] }[];
};
const QUERIES = DASHBOARD.panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));

function recordingRuleNames(): readonly string[] {
  const { groups } = parse(readFileSync(join(RULES, "recording.yml"), "utf8")) as {
    readonly groups: readonly { readonly rules: readonly { readonly record: string }[] }[];
  };
  return groups.flatMap(({ rules }) => rules.map(({ record }) => record));
}

/** Substitutes the dashboard's variables as Grafana does. */
function substituteVariables(query: string): string {
  return query
    .replaceAll("$job", "quorate")
    .replaceAll("$instance", ".*")
    .replaceAll("$__rate_interval", "1m");
}

/** Sends a mix of client requests until aborted. */
async function load(urls: readonly string[], signal: AbortSignal): Promise<void> {
  for (let i = 0; !signal.aborted; i++) {
    const url = urls[i % urls.length] ?? "";
    const key = `${url}/v1/kv/default/k${i % 50}`;
    const operations = [{ op: "put", bucket: "orders", key: `k${i % 50}`, value: "v" }];
    const requests: readonly (readonly [string, RequestInit])[] = [
      [key, { method: "PUT", body: `value ${i}`, headers: { "KV-Write-Id": `w${i}` } }],
      [key, {}],
      [`${url}/v1/kv/side/k`, { method: "PUT", body: "v" }],
      [`${url}/v1/kv/side/k`, {}],
      [`${url}/v1/kv/default/absent-${i}`, {}],
      [key, { method: "DELETE" }],
      [key, { method: "PUT", body: "v", headers: { "KV-Write-Id": `r${i}`, "KV-Attempt": "2" } }],
      [`${url}/v1/transaction`, { method: "POST", body: JSON.stringify({ operations }) }],
    ];
    for (const [target, init] of requests) await (await fetch(target, init)).arrayBuffer();
    await sleep(LOAD_PAUSE_MS);
  }
}

test("every query that this file exempts from returning data still exists in the Grafana dashboard", () => {
  for (const query of EMPTY_WHEN_HEALTHY.keys()) expect(QUERIES).toContain(query);
});

describe.skipIf(!needs("prometheus"))("Prometheus on three nodes under load", () => {
  test("every dashboard query and recording rule returns data, and no alert fires", async () => {
    await using cluster = await startCluster({ nodes: 3 });
    for (const [name, mode] of Object.entries({ side: "siblings", orders: "strong" })) {
      const created = await fetch(`${cluster.urls[0]}/v1/buckets/${name}`, {
        method: "PUT",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ mode }),
      });
      expect(created.ok).toBe(true);
    }
    // Mirror the bucket to a second cluster, so that the mirror metrics have data too.
    await using target = await startCluster({ nodes: 1 });
    await addMirror("side", cluster.urls, target.urls);
    await using prometheus = await startPrometheus({
      targets: cluster.urls.map((url) => new URL(url).host),
      ruleFiles: [join(RULES, "recording.yml"), join(RULES, "alerts.yml")],
    });
    const stop = new AbortController();
    const loading = load(cluster.urls, stop.signal);
    const required = QUERIES.filter((query) => !EMPTY_WHEN_HEALTHY.has(query)).map(
      substituteVariables,
    );
    try {
      for (const query of [...required, ...recordingRuleNames()]) {
        const found = await waitFor(`${query} to return data`, async () => {
          const samples = await prometheus.query(query);
          return samples.length > 0 ? samples : undefined;
        });
        for (const { metric } of found) expect(metric["job"] ?? "quorate").toBe("quorate");
      }
      // The remaining queries must at least be valid.
      for (const query of EMPTY_WHEN_HEALTHY.keys())
        await prometheus.query(substituteVariables(query));
      expect(await prometheus.query('ALERTS{alertstate="firing"}')).toEqual([]);
      // On a busy machine a peer may be suspect for a moment.
      // A cluster has 256 partitions.
      await waitFor("all partitions to be healthy on all nodes", async () => {
        const [least] = await prometheus.query('min(kv_partitions{state="ok"})');
        return least?.value[1] === "256" || undefined;
      });
    } finally {
      stop.abort();
      await loading;
    }
  });
});
