import type { TraceContext } from "../core/trace-context.ts";

/** Never keys, values or error details, which may quote them. */
export type SpanAttributes = Readonly<Record<string, string | number | boolean>>;

/**
 * A span of a sampled request. It is passed down explicitly, and is undefined for every other request. Call it as
 * `span?.child(…)`: the arguments are then not even evaluated, so an untraced request allocates nothing.
 */
export interface Span extends TraceContext {
  /** Starts a child, which may outlive this span. Undefined if this span already has too many. */
  child(name: string, attributes?: SpanAttributes, kind?: "client"): Span | undefined;
  /** Adds a child that has already ended. */
  record(
    name: string,
    time: { readonly startedAgoMs: number; readonly endedAgoMs: number },
    attributes?: SpanAttributes,
  ): void;
  set(attributes: SpanAttributes): void;
  /** @param error an error code or a failure reason; undefined for success */
  end(error?: string): void;
}

/** Starts the spans of incoming requests. No method waits for the collector, or throws because of it. */
export interface Tracer {
  /** Decides whether a client request is sampled. @param traceparent the request's header, if it is valid */
  samples(traceparent: string | undefined): boolean;
  /** Starts the span of a sampled request from a client or a peer. Without a parent, it begins a new trace. */
  serve(name: string, parent: TraceContext | undefined, attributes?: SpanAttributes): Span;
}

const SPAN_NAMES: ReadonlyMap<string, string> = new Map([
  ["timestamp", "timestamp query"],
  ["timestamp-many", "timestamp query"],
  ["read-many", "read"],
  ["digest-many", "digest"],
  ["write-many", "write"],
  ["forward-many", "forward"],
  ["promise", "prepare"],
  ["turn", "key lock"],
  ["write-back", "read repair"],
]);

/** The name in traces of a phase or a peer request. Metrics and logs keep the names that earlier releases used. */
export function spanNameOf(phase: string): string {
  return SPAN_NAMES.get(phase) ?? phase;
}
