// How a call gets capacity at an endpoint, and gives it up unused.
import type { CallContext } from "./attempt.ts";
import type { Call } from "./call.ts";
import type { Admission, QueueRequest, Reservation } from "./call-queue.ts";

/** Waits for capacity at an endpoint. Long polls skip the queue, because they have their own connection pools. */
export function reserve<T>(
  call: Call<T>,
  request: QueueRequest,
  { endpoints, queue, modules }: CallContext,
): Promise<Admission<T>> | Reservation {
  call.signal?.throwIfAborted();
  if (call.isLongPoll !== true) return queue.take(call, request);
  const endpoint = endpoints.pick(request.tried);
  return { kind: "single", endpoint, begin: modules.now, end: () => undefined };
}

/** Gives up the capacity at a site that the bucket has left meanwhile. @returns false if there is a result already */
export function withdraw<T>(admission: Admission<T>, { modules }: CallContext): boolean {
  if (typeof admission === "string" || admission.kind === "coalesced") return false;
  const { endpoint, end } = admission.kind === "batch" ? admission.reservation : admission;
  const sentAt = modules.now();
  for (const follower of admission.kind === "batch" ? admission.followers : []) {
    follower.resolve({ kind: "coalesced", endpoint, sentAt, result: undefined });
  }
  end();
  return true;
}
