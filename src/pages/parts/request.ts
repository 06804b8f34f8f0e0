import { signal } from "@preact/signals";

const TOKEN = "quorate-token";

/** The user's access token; empty if there is none. It is kept until the tab closes. */
export const token = signal(sessionStorage.getItem(TOKEN) ?? "");

export function logIn(as: string): void {
  token.value = as;
  if (as === "") sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, as);
}

/** An error as the node reported it: a problem document (RFC 9457). */
export class Refusal extends Error {
  /** A code from docs/errors.md; undefined if the response was not a problem document. */
  readonly code: string | undefined;
  readonly status: number;
  readonly problem: Readonly<Record<string, unknown>>;

  constructor(status: number, problem: Readonly<Record<string, unknown>>) {
    const { code, detail, title } = problem;
    super(
      [title, detail].filter((text) => typeof text === "string").join(": ") || `HTTP ${status}`,
    );
    this.status = status;
    this.code = typeof code === "string" ? code : undefined;
    this.problem = problem;
  }
}

/** The request got no response: the serving node is down or unreachable. */
export class NoResponse extends Error {
  constructor(cause: unknown) {
    super(`${location.host} is not responding`, { cause });
  }
}

export interface RequestOptions extends RequestInit {
  /** Statuses to accept in addition to those below 400. */
  readonly fine?: readonly number[];
}

/**
 * Sends a request to the node that serves this page.
 *
 * @param path relative to the page, such as `v1/nodes`, so that it works behind a proxy that adds a path prefix
 * @throws Refusal for an error response, NoResponse if there is no response
 */
export async function sendRequest(
  path: string,
  { fine = [], ...init }: RequestOptions = {},
): Promise<Response> {
  const headers = new Headers(init.headers);
  if (token.value !== "") headers.set("Authorization", `Bearer ${token.value}`);
  const response = await fetch(path, { ...init, headers }).catch(noResponse);
  if (response.status < 400 || fine.includes(response.status)) return response;
  throw new Refusal(response.status, await problemOf(response));
}

export async function requestJson<T>(path: string, options?: RequestOptions): Promise<T> {
  const response = await sendRequest(path, options);
  // The node may stop in the middle of its response.
  return (await response.json().catch(noResponse)) as T;
}

/** Converts a network error or timeout to `NoResponse`. A deliberate abort and invalid JSON are rethrown unchanged. */
function noResponse(error: unknown): never {
  const isOther =
    error instanceof SyntaxError || (error instanceof DOMException && error.name === "AbortError");
  throw isOther ? error : new NoResponse(error);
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
