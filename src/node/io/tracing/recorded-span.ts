import {
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  type Attributes,
  type HrTime,
  type SpanContext,
  type SpanStatus,
} from "@opentelemetry/api";
import { TraceState, type InstrumentationScope } from "@opentelemetry/core";
import type { Resource } from "@opentelemetry/resources";
import { RandomIdGenerator, type ReadableSpan } from "@opentelemetry/sdk-trace";
import type { TraceContext } from "../../../core/trace-context.ts";
import type { Span, SpanAttributes } from "../../../ports/tracing.ts";
import type { SpanQueue } from "./span-export.ts";

/** Keeps one large batch, or one long change stream, from filling the export queue. */
const CHILD_SPANS_MAX = 64;
const IDS = new RandomIdGenerator();
const NO_ATTRIBUTES: SpanAttributes = {};
const NONE: never[] = [];
const UNSET: SpanStatus = { code: SpanStatusCode.UNSET };

interface SpanStart {
  readonly name: string;
  readonly parent: TraceContext | undefined;
  readonly attributes: SpanAttributes;
  readonly kind: SpanKind;
}

/** Shared by the spans of one request on this node. */
export interface SpanSource {
  readonly resource: Resource;
  readonly scope: InstrumentationScope;
  readonly queue: SpanQueue;
  /** The wall time at which the monotonic clock was 0. */
  readonly originMs: number;
}

/**
 * A span in the form that the SDK's batch processor and exporters read. At low sampling rates, tracing code runs
 * rarely and so with cold CPU caches, which makes the SDK's own spans expensive. This one only stores raw data; its
 * getters convert that during the export, for a whole batch at once.
 */
export class RecordedSpan implements Span, ReadableSpan {
  readonly traceId: string;
  readonly spanId = IDS.generateSpanId();
  /** The W3C `tracestate` header, which is passed on to child spans. */
  readonly state: string | undefined;
  readonly traceFlags = TraceFlags.SAMPLED;
  readonly parentSpanContext?: SpanContext;
  readonly name: string;
  readonly kind: SpanKind;
  readonly links = NONE;
  readonly events = NONE;
  readonly droppedAttributesCount = 0;
  readonly droppedEventsCount = 0;
  readonly droppedLinksCount = 0;
  ended = false;
  readonly #source: SpanSource;
  /** Merged only during the export. Later entries win. */
  readonly #attributes: SpanAttributes[];
  #startMs = performance.now();
  #endMs = this.#startMs;
  #error: string | undefined;
  #children = 0;

  constructor({ name, parent, attributes, kind }: SpanStart, source: SpanSource) {
    this.traceId = parent?.traceId ?? IDS.generateTraceId();
    this.name = name;
    this.kind = kind;
    this.#source = source;
    this.#attributes = [attributes];
    if (parent === undefined) return;
    const { traceId, traceFlags } = this;
    // A server span's parent came with a request, so its `tracestate` has not been validated yet.
    const isRemote = kind === SpanKind.SERVER;
    this.parentSpanContext = { traceId, spanId: parent.spanId, traceFlags, isRemote };
    this.state = isRemote ? validState(parent.state) : parent.state;
  }

  child(name: string, attributes = NO_ATTRIBUTES, role?: "client"): RecordedSpan | undefined {
    this.#children += 1;
    if (this.#children > CHILD_SPANS_MAX) return undefined;
    const kind = role === "client" ? SpanKind.CLIENT : SpanKind.INTERNAL;
    return new RecordedSpan({ name, parent: this, attributes, kind }, this.#source);
  }

  /** Adds a child span for work that has already ended. */
  record(
    name: string,
    { startedAgoMs, endedAgoMs }: Parameters<Span["record"]>[1],
    attributes?: SpanAttributes,
  ): void {
    const child = this.child(name, attributes);
    if (child === undefined) return;
    const nowMs = child.#startMs;
    child.#startMs = nowMs - startedAgoMs;
    child.#endAt(nowMs - endedAgoMs);
  }

  set(attributes: SpanAttributes): void {
    if (!this.ended) this.#attributes.push(attributes);
  }

  end(error?: string): void {
    if (this.ended) return;
    this.#error = error;
    const omitted = this.#children - CHILD_SPANS_MAX;
    if (omitted > 0) this.set({ "quorate.omitted_spans": omitted });
    this.#endAt(performance.now());
  }

  spanContext(): SpanContext {
    const { traceId, spanId, traceFlags, state } = this;
    // The span has the fields of a `SpanContext` itself, which saves an allocation.
    if (state === undefined) return this;
    return { traceId, spanId, traceFlags, traceState: new TraceState(state) };
  }

  get attributes(): Attributes {
    const all: Attributes = {};
    for (const attributes of this.#attributes) Object.assign(all, attributes);
    if (this.#error !== undefined) all["error.type"] = this.#error;
    return all;
  }

  get status(): SpanStatus {
    return this.#error === undefined ? UNSET : { code: SpanStatusCode.ERROR, message: this.#error };
  }

  get startTime(): HrTime {
    return hrTimeOf(this.#microsOf(this.#startMs));
  }

  get endTime(): HrTime {
    return hrTimeOf(this.#microsOf(this.#endMs));
  }

  get duration(): HrTime {
    return hrTimeOf(this.#microsOf(this.#endMs) - this.#microsOf(this.#startMs));
  }

  get resource(): Resource {
    return this.#source.resource;
  }

  get instrumentationScope(): InstrumentationScope {
    return this.#source.scope;
  }

  #endAt(endMs: number): void {
    this.#endMs = Math.max(endMs, this.#startMs);
    this.ended = true;
    this.#source.queue.onEnd(this);
  }

  /** In whole microseconds, because Zipkin collectors reject fractions. */
  #microsOf(monotonicMs: number): number {
    return Math.round((this.#source.originMs + monotonicMs) * 1_000);
  }
}

/**
 * Cleans a `tracestate` header. The SDK's `TraceState` drops invalid entries and those beyond the size limit. Repeated
 * keys are removed first: the header lists the newest entry first, but the SDK would keep the last.
 */
function validState(header: string | undefined): string | undefined {
  if (header === undefined) return undefined;
  const newest = new Map<string, string>();
  for (const entry of header.split(",")) {
    const key = entry.slice(0, entry.indexOf("=") + 1).trim();
    if (!newest.has(key)) newest.set(key, entry);
  }
  const valid = new TraceState([...newest.values()].join(",")).serialize();
  return valid === "" ? undefined : valid;
}

function hrTimeOf(micros: number): HrTime {
  return [Math.floor(micros / 1e6), (micros % 1e6) * 1_000];
}
