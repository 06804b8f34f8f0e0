import { exchange } from "../endpoints/exchange.ts";
import { connectionError } from "../responses/connection-error.ts";
import type { HttpResponse } from "../responses/response.ts";
import type { CallContext } from "./attempt.ts";

export interface OnceOptions {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Sends one GET request to one endpoint, without a queue or retries. */
export async function requestOnce(
  { url, path }: Readonly<Record<"url" | "path", string>>,
  options: OnceOptions,
  { endpoints, cluster, outage, limits, modules }: CallContext,
): Promise<HttpResponse> {
  const { timeoutMs = limits.timeoutMs, signal } = options;
  signal?.throwIfAborted();
  const { priorityPool: pool, url: origin } = endpoints.named(url);
  const request = { method: "GET", path, headers: {}, body: undefined } as const;
  // This request needs no choice of a cluster, but a client that makes no others must still find the members.
  if (limits.discoverNodes) cluster.poll();
  const sentAt = modules.now();
  // The caller asks about this endpoint, whichever cluster it belongs to.
  const connection = { pool, headers: endpoints.authorization };
  const exchanged = await exchange(connection, request, { timeoutMs, signal });
  signal?.throwIfAborted();
  if (exchanged.kind !== "responded") {
    cluster.missed();
    throw connectionError(origin, exchanged.cause);
  }
  if (exchanged.response.status === 200) {
    outage.end(sentAt);
    cluster.reached();
  }
  return exchanged.response;
}
