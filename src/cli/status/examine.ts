import type { KvClient } from "../../client/client.ts";
import type { RequestOptions } from "../../client/calls/call-options.ts";
import { hasCode, KvError, type ErrorCode } from "../../core/errors.ts";
import { errorLine } from "../output/output.ts";
import type { EndpointReport } from "../../health/report.ts";

/** Why a running node may refuse to show its status. */
const WITHHOLDING_REASONS: ReadonlySet<unknown> = new Set([
  "unprotected",
  "starting",
  "no-majority",
]);

/** Queries an endpoint's readiness and status. A failure becomes part of the report; only an abort rejects. */
export async function examine(
  client: KvClient,
  endpoint: string,
  options: RequestOptions,
): Promise<EndpointReport> {
  try {
    // Concurrently, so that a slow node costs only one timeout.
    const [{ ready, detail }, status] = await Promise.all([
      client.admin.ready(endpoint, options),
      client.admin.cluster(endpoint, options),
    ]);
    return {
      endpoint,
      state: ready ? "ready" : "not-ready",
      status,
      reason: ready || detail === "" ? null : detail.slice(0, 200),
    };
  } catch (error) {
    options.signal?.throwIfAborted();
    if (hasCode(error, "unauthenticated", "forbidden", "certificate-untrusted")) {
      return { endpoint, state: "refused", status: null, reason: errorLine(error) };
    }
    if (error instanceof KvError && WITHHOLDING_REASONS.has(error.data.reason)) {
      return { endpoint, state: "not-ready", status: null, reason: error.message };
    }
    if (isFromOtherServer(error)) {
      return { endpoint, state: "no-node", status: null, reason: errorLine(error) };
    }
    return { endpoint, state: "unreachable", status: null, reason: causeOf(error, endpoint) };
  }
}

/** The cause, without what the report says already: that it is this endpoint, and unreachable. */
export function causeOf(error: unknown, endpoint: string): string {
  const own = `${endpoint}: `;
  return error instanceof KvError && error.code === "unreachable" && error.message.startsWith(own)
    ? error.message.slice(own.length)
    : errorLine(error);
}

/** Whether a proxy or another server responded. Every node supports both routes. */
function isFromOtherServer(error: unknown): boolean {
  return error instanceof KvError && (error.data.fromGateway ?? OTHER_SERVER_CODES.has(error.code));
}

const OTHER_SERVER_CODES: ReadonlySet<ErrorCode> = new Set([
  "answer-invalid",
  "route-not-found",
  "method-not-allowed",
  "gateway-unavailable",
  "gateway-timeout",
] as const);
