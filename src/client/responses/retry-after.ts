import { hasCode } from "../../core/errors.ts";

/** Repeated headers arrive joined by commas. The fraction is not standard, but some gateways send one. */
const SECONDS = /^(\d+(?:\.\d+)?)(?:,|$)/;
/** `Date.parse` also takes text that is no HTTP date, such as "-5". */
const HTTP_DATE = /^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]*,? .* \d\d:\d\d:\d\d (?:GMT|\d{4})$/;
/** A loop without a deadline asks again after this long, so that one wrong header cannot stop it for days. */
const LOOP_PAUSE_MS_MAX = 60_000;

/**
 * Parses the header `Retry-After` (RFC 9110, section 10.2.3).
 * @returns undefined if it is absent, invalid or asks for no wait, so that the usual backoff applies
 */
export function retryAfterMsOf(headers: ReadonlyMap<string, string>): number | undefined {
  const text = headers.get("retry-after")?.trim();
  if (text === undefined) return undefined;
  const [, seconds] = SECONDS.exec(text) ?? [];
  // A date refers to the gateway's clock, which may differ from this machine's.
  const ms =
    seconds === undefined
      ? timeOf(text) - (timeOf(headers.get("date") ?? "") || Date.now())
      : Number(seconds) * 1_000;
  return ms > 0 ? Math.min(Math.ceil(ms), Number.MAX_SAFE_INTEGER) : undefined;
}

/** Whether a node has rejected the request because of its user's rate limit. A gateway's 429 counts as an outage. */
export function isUserRateLimit(error: unknown): boolean {
  return hasCode(error, "rate-limited") && error.data.fromGateway !== true;
}

/** The wait that a gateway asked for. Unlike a node's, it also applies to lease renewals and other urgent requests. */
export function gatewayWaitMs(error: unknown): number | undefined {
  return hasCode(
    error,
    "answer-invalid",
    "gateway-unavailable",
    "gateway-timeout",
    "rate-limited",
  ) && !isUserRateLimit(error)
    ? error.data.retryAfterMs
    : undefined;
}

/** The pause of a loop that repeats a failed call: the usual one, or longer if a gateway asked for that. */
export function loopPauseMs(error: unknown, usualMs: number): number {
  return Math.max(usualMs, Math.min(gatewayWaitMs(error) ?? 0, LOOP_PAUSE_MS_MAX));
}

/** For a loop of long polls: waits if the error is only a gateway's wait that outlasts one poll. @throws any other error */
export async function outwaitGateway(
  error: unknown,
  signal: AbortSignal,
  { sleep }: { readonly sleep: (ms: number, signal?: AbortSignal) => Promise<void> },
): Promise<undefined> {
  if (gatewayWaitMs(error) === undefined) throw error;
  await sleep(loopPauseMs(error, 0), signal);
  signal.throwIfAborted();
  return undefined;
}

/** @returns NaN unless the text is an HTTP date. All three forms are in UTC, but one does not say so. */
function timeOf(text: string): number {
  if (!HTTP_DATE.test(text)) return Number.NaN;
  return Date.parse(text.endsWith("GMT") ? text : `${text} GMT`);
}
