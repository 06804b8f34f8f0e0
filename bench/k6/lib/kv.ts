import exec from "k6/execution";
import http, { type RefinedResponse } from "k6/http";
import { Rate } from "k6/metrics";
import { URLS } from "./settings.ts";

type Op = "get" | "put";
type TextResponse = RefinedResponse<"text">;

/** Requests that failed even after the retry. */
const unavailable = new Rate("kv_unavailable");
const secondTries = new Rate("kv_second_tries");

/** A read may find no key. A write that gets 404 went to a wrong URL or bucket. */
const SERVED = { get: [200, 404], put: [204] };
/** The same statuses for k6's own `http_req_failed`. */
const EXPECTED = {
  get: http.expectedStatuses(...SERVED.get),
  put: http.expectedStatuses(...SERVED.put),
};

let writes = 0;

/** A read; 404 is a response too. */
export function get(key: string): Promise<TextResponse> {
  return twice("get", key, null, {});
}

/** A write under one id, so that a retry is recognised as the same write. */
export function put(key: string, value: string): Promise<TextResponse> {
  writes += 1;
  const random = Math.random().toString(36).slice(2);
  const writeId = `k6-${exec.vu.idInTest}-${writes}-${random}`;
  return twice("put", key, value, { "KV-Write-Id": writeId, "Content-Type": "text/plain" });
}

export function isServed({ request, status }: TextResponse): boolean {
  return (request.method === "GET" ? SERVED.get : SERVED.put).includes(status);
}

/** Retries once on another node after a failure, as a client library or nginx does. */
async function twice(
  op: Op,
  key: string,
  body: string | null,
  headers: { [name: string]: string },
): Promise<TextResponse> {
  const start = exec.vu.idInTest % URLS.length;
  let response = await once(op, `${URLS[start]}/v1/kv/default/${key}`, body, headers);
  const again = response.status === 0 || response.status >= 500;
  if (again) {
    const other = URLS[(start + 1) % URLS.length];
    const marked = op === "put" ? { ...headers, "KV-Attempt": "2" } : headers;
    response = await once(op, `${other}/v1/kv/default/${key}`, body, marked);
  }
  secondTries.add(again, { op });
  unavailable.add(!isServed(response), { op });
  return response;
}

function once(
  op: Op,
  url: string,
  body: string | null,
  headers: { [name: string]: string },
): Promise<TextResponse> {
  // One name for all keys: a series for each key would make thousands.
  const params = {
    headers,
    tags: { op, name: `${op} key` },
    timeout: "5s",
    responseType: "text" as const,
    responseCallback: EXPECTED[op],
  };
  return http.asyncRequest(op === "get" ? "GET" : "PUT", url, body, params);
}
