import { Agent as HttpAgent } from "node:http";
import { Agent as HttpsAgent } from "node:https";
import { ExportResultCode } from "@opentelemetry/core";
import { OTLPTraceExporter as JsonExporter } from "@opentelemetry/exporter-trace-otlp-http";
import { OTLPTraceExporter as ProtobufExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import {
  BatchSpanProcessor,
  type ReadableSpan,
  type SpanExporter,
  type SpanProcessor,
} from "@opentelemetry/sdk-trace";
import { LogRateLimiter } from "../../../core/limits/log-rate-limiter.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { TracingSettings } from "./settings.ts";
import { zipkinSpan } from "./zipkin-span.ts";
import { JobFailure, JobRecord } from "../../background/job-record.ts";
import { systemClock } from "../system-clock.ts";

export type SpanQueue = Pick<SpanProcessor, "onEnd" | "shutdown">;
/** An enum of the strings `gzip` and `none`, which the exporters do not export. */
type Compression = NonNullable<
  NonNullable<ConstructorParameters<typeof JsonExporter>[0]>["compression"]
>;

/** The SDK's batch processor, with a counter for the spans that it drops and a log line for failed exports. */
export function spanExport(settings: TracingSettings, telemetry: Telemetry): SpanQueue {
  const { log, metrics } = telemetry;
  // The SDK schedules this job, so it has no `Worker`.
  const job = new JobRecord({ name: "span-export" }, { clock: systemClock, telemetry });
  const exporter = exporterOf(settings);
  const failureLines = new LogRateLimiter({ perSecond: 1 / 60, burst: 1 });
  // The length of the processor's queue. It drops spans silently when that is full, so `onEnd` drops them first.
  let queued = 0;
  const batches = new BatchSpanProcessor({
    maxQueueSize: settings.spanQueueMax,
    maxExportBatchSize: settings.batchSpansMax,
    scheduledDelayMillis: settings.batchDelayMs,
    exportTimeoutMillis: settings.exportTimeoutMs,
    exporter: {
      export(spans, done) {
        queued -= spans.length;
        job.began();
        exporter.export(spans, (result) => {
          job.ended();
          done(result);
          if (result.code === ExportResultCode.SUCCESS) return;
          job.failed(new JobFailure("spans could not be exported; the log has the reason"));
          const suppressed = failureLines.take(performance.now());
          if (suppressed === undefined) return;
          const fields = { err: result.error, spans: spans.length, suppressed };
          log.warn(fields, "spans could not be exported");
        });
      },
      shutdown: () => exporter.shutdown(),
    },
  });
  return {
    onEnd(span) {
      if (queued >= settings.spanQueueMax) return metrics.refused.with("spanQueueMax").add();
      queued += 1;
      batches.onEnd(span);
    },
    shutdown: () => batches.shutdown(),
  };
}

/** The OTLP exporters read the variables for headers themselves. */
function exporterOf(settings: TracingSettings): SpanExporter {
  const options = {
    // Their own agent obeys HTTP_PROXY, which is meant for other traffic, and would show that proxy the credentials.
    httpAgentOptions: (protocol: string) =>
      protocol === "https:"
        ? new HttpsAgent({ keepAlive: true, ...settings.tls })
        : new HttpAgent({ keepAlive: true }),
    url: settings.url,
    timeoutMillis: settings.exportTimeoutMs,
    compression: settings.compression as Compression,
  };
  if (settings.exporter === "http/protobuf") return new ProtobufExporter(options);
  if (settings.exporter === "http/json") return new JsonExporter(options);
  return {
    export(spans, done) {
      void postToZipkin(spans, settings).then(
        () => done({ code: ExportResultCode.SUCCESS }),
        (error: Error) => done({ code: ExportResultCode.FAILED, error }),
      );
    },
    shutdown: () => Promise.resolve(),
  };
}

/** The SDK's Zipkin exporter has no timeout, so a hanging collector would leak its sockets. */
async function postToZipkin(
  spans: readonly ReadableSpan[],
  { url, exportTimeoutMs }: TracingSettings,
): Promise<void> {
  const response = await fetch(url, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(spans.map(zipkinSpan)),
    signal: AbortSignal.timeout(exportTimeoutMs),
  });
  await response.body?.cancel();
  if (!response.ok) throw new Error(`the collector responded with status ${response.status}`);
}
