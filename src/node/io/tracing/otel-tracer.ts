import { ROOT_CONTEXT, SpanKind } from "@opentelemetry/api";
import {
  defaultResource,
  detectResources,
  envDetector,
  resourceFromAttributes,
} from "@opentelemetry/resources";
import { SamplingDecision, TraceIdRatioBasedSampler } from "@opentelemetry/sdk-trace";
import { VERSION } from "../../../core/releases/build.ts";
import { parseTraceparent, type TraceContext } from "../../../core/trace-context.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { Span, SpanAttributes, Tracer } from "../../../ports/tracing.ts";
import { RecordedSpan, type SpanSource } from "./recorded-span.ts";
import type { TracingSettings } from "./settings.ts";
import { spanExport } from "./span-export.ts";

/** How long a stopping node waits for the collector to take the last spans. */
const FLUSH_MS_MAX = 1_000;
/** `Date.now` has a resolution of 1 ms. A larger difference means that the wall clock was adjusted. */
const CLOCK_DRIFT_MS_MAX = 2;

/** The tracing port on the OpenTelemetry SDK. Import this module only if tracing is on. */
export class OtelTracer implements Tracer {
  readonly #settings: TracingSettings;
  readonly #byTraceId: TraceIdRatioBasedSampler;
  #source: SpanSource;

  constructor(
    settings: TracingSettings & { readonly id: string; readonly clusterId: string },
    telemetry: Telemetry,
  ) {
    this.#settings = settings;
    this.#byTraceId = new TraceIdRatioBasedSampler(settings.ratio);
    const own = resourceFromAttributes({
      "service.name": "quorate",
      "service.version": VERSION,
      "service.instance.id": settings.id,
      "quorate.cluster": settings.clusterId,
    });
    this.#source = {
      resource: defaultResource()
        .merge(own)
        .merge(detectResources({ detectors: [envDetector] })),
      scope: { name: "quorate", version: VERSION },
      queue: spanExport(settings, telemetry),
      originMs: performance.timeOrigin,
    };
  }

  samples(traceparent: string | undefined): boolean {
    if (traceparent === undefined) return Math.random() < this.#settings.ratio;
    const { traceId, isSampled } = parseTraceparent(traceparent);
    if (this.#settings.isParentBased) return isSampled;
    const { decision } = this.#byTraceId.shouldSample(ROOT_CONTEXT, traceId);
    return decision === SamplingDecision.RECORD_AND_SAMPLED;
  }

  serve(name: string, parent: TraceContext | undefined, attributes: SpanAttributes = {}): Span {
    // Spans are timed on the monotonic clock. After a step of the wall clock, new requests get a new origin, and those
    // in progress keep theirs.
    const originMs = Date.now() - performance.now();
    if (Math.abs(originMs - this.#source.originMs) > CLOCK_DRIFT_MS_MAX) {
      this.#source = { ...this.#source, originMs };
    }
    return new RecordedSpan({ name, parent, attributes, kind: SpanKind.SERVER }, this.#source);
  }

  /** Exports the queued spans, within a time limit. */
  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, FLUSH_MS_MAX);
      const done = (): void => {
        clearTimeout(timer);
        resolve();
      };
      // A failed export is already logged.
      this.#source.queue.shutdown().then(done, done);
    });
  }
}
