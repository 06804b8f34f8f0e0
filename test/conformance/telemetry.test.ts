import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { systemTelemetry } from "../../src/node/io/telemetry.ts";
import { METRICS, type MetricName } from "../../src/ports/metrics.ts";
import { RecordingTelemetry } from "../../src/simulation/adapters/recording-telemetry.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { telemetrySuite } from "./telemetry.suite.ts";

const silentTelemetry = () => systemTelemetry({ level: "silent", base: {} });

telemetrySuite("system", () => {
  const telemetry = silentTelemetry();
  return {
    telemetry,
    async read(metric, labels) {
      const { body } = await telemetry.scrape();
      return valueOf(body, metric, labels);
    },
  };
});

telemetrySuite("recording", () => {
  const telemetry = new RecordingTelemetry();
  return {
    telemetry,
    async read(metric, labels) {
      const name: never = metric as never;
      switch (METRICS[metric].kind) {
        case "counter":
          return telemetry.count(name, ...labels);
        case "gauge":
          return telemetry.gauge(name, ...labels);
        case "histogram":
          return telemetry.observations(name, ...labels).length;
      }
    },
  };
});

test.each([new Error("why"), "why"])(
  "the log field `err` is an object with a message when %o is thrown",
  (err) => {
    const file = join(temporaryFolder(), "log");
    systemTelemetry({ level: "info", base: {}, file }).log.error({ err }, "bug");
    expect(JSON.parse(readFileSync(file, "utf8"))).toMatchObject({ err: { message: "why" } });
  },
);

describe("the Prometheus scrape output", () => {
  test.each(Object.values(METRICS))("has HELP and TYPE lines for $name", async (spec) => {
    const { body, contentType } = await silentTelemetry().scrape();
    expect(contentType).toContain("text/plain");
    expect(body).toContain(`# HELP ${spec.name} ${spec.help}\n`);
    expect(body).toContain(`# TYPE ${spec.name} ${spec.kind}\n`);
  });

  test("a histogram has the buckets declared in METRICS", async () => {
    const telemetry = silentTelemetry();
    telemetry.metrics.commitBatch.with().observe(3);
    const { body } = await telemetry.scrape();
    const bounds = [...body.matchAll(/^kv_storage_batch_size_bucket\{le="([^"]+)"\} (\d+)$/gm)];
    expect(bounds.map(([, le]) => le)).toEqual([
      ...METRICS.commitBatch.buckets.map(String),
      "+Inf",
    ]);
    // The buckets are cumulative, and the observed 3 exceeds only the first two bounds.
    expect(bounds.map(([, , count]) => Number(count))).toEqual([0, 0, 1, 1, 1, 1, 1, 1, 1, 1, 1]);
  });

  test("two telemetry instances in one process count independently", async () => {
    const [one, other] = [silentTelemetry(), silentTelemetry()];
    one.metrics.refused.with("readQueueMax").add();
    const { body } = await other.scrape();
    expect(valueOf(body, "refused", ["readQueueMax"])).toBeUndefined();
  });
});

/** The value of one series in Prometheus' text format; for a histogram, its count. */
function valueOf(body: string, metric: MetricName, labels: readonly string[]): number | undefined {
  const spec = METRICS[metric];
  const name = spec.kind === "histogram" ? `${spec.name}_count` : spec.name;
  const pairs = spec.labels.map((label, i) => `${label}="${labels[i]}"`).join(",");
  const start = pairs === "" ? `${name} ` : `${name}{${pairs}} `;
  const line = body.split("\n").find((candidate) => candidate.startsWith(start));
  return line === undefined ? undefined : Number(line.slice(start.length));
}
