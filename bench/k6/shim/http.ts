/** The module `k6/http`, as far as these scripts use it. */
import { Agent, request } from "undici";
import { builtIn } from "./metrics.ts";
import type { Tags } from "./metrics.ts";

interface Params {
  readonly headers: Record<string, string>;
  readonly tags: Tags;
  readonly timeout: string;
  readonly responseCallback: IsExpected;
}

type IsExpected = (status: number) => boolean;

interface Response {
  /** 0: there was no response, as in k6. */
  readonly status: number;
  readonly body: string | null;
}

const dispatcher = new Agent({ connections: 256 });

async function asyncRequest(
  method: "GET" | "PUT",
  url: string,
  body: string | null,
  { headers, tags, timeout, responseCallback: isExpected }: Params,
): Promise<Response> {
  const began = performance.now();
  const response = await exchange(method, url, body, {
    headers,
    timeoutMs: parseFloat(timeout) * 1_000,
  });
  builtIn.requests.add(1, tags);
  builtIn.requestDuration.add(performance.now() - began, tags);
  builtIn.requestFailed.add(!isExpected(response.status), tags);
  return response;
}

async function exchange(
  method: "GET" | "PUT",
  url: string,
  body: string | null,
  { headers, timeoutMs }: { headers: Record<string, string>; timeoutMs: number },
): Promise<Response> {
  try {
    const signal = AbortSignal.timeout(timeoutMs);
    const answer = await request(url, { method, headers, body, signal, dispatcher });
    return { status: answer.statusCode, body: await answer.body.text() };
  } catch {
    return { status: 0, body: null };
  }
}

/** Which responses `http_req_failed` does not count. */
function expectedStatuses(
  ...expected: readonly (number | { readonly min: number; readonly max: number })[]
): IsExpected {
  return (status) =>
    expected.some((one) =>
      typeof one === "number" ? one === status : one.min <= status && status <= one.max,
    );
}

export default { asyncRequest, expectedStatuses };
