import { signal } from "@preact/signals";

const TOKEN = "quorate-token";

/** The token of the user, if the nodes have users. It ends with the tab. */
export const token = signal(sessionStorage.getItem(TOKEN) ?? "");

export function logIn(as: string): void {
  token.value = as;
  if (as === "") sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, as);
}

/** An error as the node reported it: a problem document (RFC 9457). */
export class Refusal extends Error {
  /** One of docs/errors.md; undefined: the answer was no problem document. */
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

/** Nothing answered: the node that serves this page is down, or the way to it. */
export class NoResponse extends Error {
  constructor(cause: unknown) {
    super(`${location.host} is not responding`, { cause });
  }
}

export interface RequestOptions extends RequestInit {
  /** Answers with these statuses are no errors. By default all below 400. */
  readonly fine?: readonly number[];
}

/**
 * Asks the node that serves this page.
 *
 * @param path relative to the page, such as `v1/nodes`, so that it also works behind a proxy that adds a folder
 * @throws Refusal when the node refuses, NoResponse when there is none
 */
export async function sendRequest(
  path: string,
  { fine = [], ...init }: RequestOptions = {},
): Promise<Response> {
  const headers = new Headers(init.headers);
  if (token.value !== "") headers.set("Authorization", `Bearer ${token.value}`);
  const answer = await fetch(path, { ...init, headers }).catch(noResponse);
  if (answer.status < 400 || fine.includes(answer.status)) return answer;
  throw new Refusal(answer.status, await problemOf(answer));
}

export async function requestJson<T>(path: string, asked?: RequestOptions): Promise<T> {
  const answer = await sendRequest(path, asked);
  // The node may end in the middle of its answer.
  return (await answer.json().catch(noResponse)) as T;
}

/** Whoever aborts a question knows why, unless its time is up; and nonsense is an answer, too. */
function noResponse(error: unknown): never {
  const isOther =
    error instanceof SyntaxError || (error instanceof DOMException && error.name === "AbortError");
  throw isOther ? error : new NoResponse(error);
}

async function problemOf(answer: Response): Promise<Readonly<Record<string, unknown>>> {
  const text = await answer.text().catch(() => "");
  try {
    const problem: unknown = JSON.parse(text);
    return typeof problem === "object" && problem !== null ? { ...problem } : {};
  } catch {
    return {};
  }
}
