import { signal } from "@preact/signals";
import { NoResponse, Refusal } from "./errors.ts";
import { login } from "./login.ts";

/** Longer than any `timeout` parameter that the console sends. A frozen node accepts requests, but never responds. */
const RESPONSE_TIMEOUT_MS = 30_000;

/** Whether the user has logged out, or the node has responded with 401. Only a login then sends a request. */
export const needsLogin = signal(false);

export interface RequestOptions extends RequestInit {
  /** Statuses to accept in addition to those below 400. */
  readonly fine?: readonly number[];
  readonly timeoutMs?: number;
  /** A token to check, which is sent in place of the user's. */
  readonly loginToken?: string;
}

/**
 * Sends a request to the node that serves this page.
 *
 * @param path relative to the page, such as `v1/nodes`, so that it works behind a proxy that adds a path prefix
 * @throws Refusal for an error response, NoResponse if there is no response
 */
export async function sendRequest(path: string, options: RequestOptions = {}): Promise<Response> {
  const { fine = [], timeoutMs = RESPONSE_TIMEOUT_MS, loginToken, signal, ...init } = options;
  if (needsLogin.value && loginToken === undefined) throw new Refusal(401, { title: "Logged out" });
  const sentToken = loginToken ?? login.value?.token;
  const headers = new Headers(init.headers);
  if (sentToken !== undefined) headers.set("Authorization", `Bearer ${sentToken}`);
  // Safari 16 has no `AbortSignal.any`.
  const end = new AbortController();
  for (const cause of [signal, AbortSignal.timeout(timeoutMs)])
    cause?.addEventListener("abort", () => end.abort(cause.reason));
  const response = await fetch(path, { ...init, headers, signal: end.signal }).catch(noResponse);
  if (response.status < 400 || fine.includes(response.status)) return response;
  if (response.status === 401 && sentToken === login.value?.token) needsLogin.value = true;
  throw new Refusal(response.status, await problemOf(response));
}

export async function requestJson<T>(path: string, options?: RequestOptions): Promise<T> {
  return jsonOf<T>(await sendRequest(path, options));
}

export async function jsonOf<T>(response: Response): Promise<T> {
  // The node may stop in the middle of its response.
  return (await response.json().catch(noResponse)) as T;
}

/** Converts a network error or timeout to `NoResponse`. A deliberate abort is rethrown unchanged. */
function noResponse(error: unknown): never {
  if (error instanceof SyntaxError) {
    const advice = "Check whether a proxy responds in its place";
    throw new Error(`The response of ${location.host} is not JSON. ${advice}.`, { cause: error });
  }
  throw error instanceof DOMException && error.name === "AbortError"
    ? error
    : new NoResponse(location.host, error);
}

async function problemOf(response: Response): Promise<Readonly<Record<string, unknown>>> {
  const text = await response.text().catch(() => "");
  try {
    const problem: unknown = JSON.parse(text);
    return typeof problem === "object" && problem !== null ? { ...problem } : {};
  } catch {
    return {};
  }
}
