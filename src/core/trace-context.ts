/** Identifies a span across processes, as in W3C Trace Context. */
export interface TraceContext {
  /** 32 hexadecimal digits. */
  readonly traceId: string;
  /** 16 hexadecimal digits. */
  readonly spanId: string;
  /**
   * The caller's `tracestate`. In a span, it is valid and has at most {@link TRACE_STATE_BYTES_MAX} ASCII characters.
   */
  readonly state?: string | undefined;
}

/** What W3C Trace Context asks systems to propagate, and the most that the OpenTelemetry SDK keeps. */
export const TRACE_STATE_BYTES_MAX = 512;

/** @param traceparent a valid header of version 00 */
export function parseTraceparent(
  traceparent: string,
): TraceContext & { readonly isSampled: boolean } {
  const [, traceId = "", spanId = "", flags = ""] = traceparent.split("-");
  return { traceId, spanId, isSampled: Number.parseInt(flags, 16) % 2 === 1 };
}

/** The fields that link a log line to its trace: the ids of this node's span, or else those of the caller's. */
export function traceFields(
  span: TraceContext | undefined,
  traceparent?: string,
): Partial<Omit<TraceContext, "state">> {
  const context = span ?? (traceparent === undefined ? undefined : parseTraceparent(traceparent));
  return context === undefined ? {} : { traceId: context.traceId, spanId: context.spanId };
}
