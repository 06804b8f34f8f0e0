import type {
  OnResponse,
  OnResponseAt,
  ReplicaResponse,
  ResponsePart,
} from "../../../core/response.ts";

// The two ends of a streamed response, in which each key of a request is answered as soon as it has ended.

/** Sends the responses that the running code produces as one part. Keys that share a Paxos round end together. */
export function inParts<T>(respond: OnResponse<ResponsePart<T>>): OnResponseAt<T> {
  const unsent: ResponsePart<T>[number][] = [];
  const flush = (): void => respond({ kind: "ok", value: unsent.splice(0) });
  return (response, at) => {
    if (unsent.push({ at, response }) === 1) void Promise.resolve().then(flush);
  };
}

/**
 * Passes each key's response on, exactly once. A failure of the whole request applies to the keys that have none yet.
 *
 * @returns a function that takes a part or that failure, and returns whether keys are still waiting
 */
export function fromParts<T>(
  keys: readonly unknown[],
  onResponse: OnResponseAt<T>,
): (part: ReplicaResponse<ResponsePart<T>>) => boolean {
  const isWaiting = keys.map(() => true);
  let left = keys.length;
  const pass: OnResponseAt<T> = (response, at) => {
    if (isWaiting[at] !== true) return;
    isWaiting[at] = false;
    left -= 1;
    onResponse(response, at);
  };
  return (part) => {
    if (part.kind === "ok") for (const { at, response } of part.value) pass(response, at);
    else keys.forEach((_, at) => pass(part, at));
    return left > 0;
  };
}
