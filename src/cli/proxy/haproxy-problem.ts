import { ERROR_DOCS } from "../../core/error-docs.ts";
import { ERRORS, type ErrorCode } from "../../core/errors.ts";
import { refusalDetail, RETRY_AFTER_SECONDS } from "./surge-limit.ts";

const REQUEST_ID = "%[var(txn.request_id)]";
/** HAProxy's status when no node responds, the error that clients see, and what the node did. */
const FAILURES = [
  [502, "gateway-unavailable", "closed the connection without a response"],
  [503, "gateway-unavailable", "could not be reached"],
  [504, "gateway-timeout", "accepted the request but did not respond in time"],
] as const;

/** The arguments of a reply with a problem document, for a request that reached no node. */
export function rejection(code: ErrorCode, detail: string): string {
  const { status, outcome, retry } = ERRORS[code];
  return `status ${status} ${reply(problemJson(code, detail, { outcome, retry }))}`;
}

const WAITING_DETAIL =
  "HAProxy has reached its limit of long polls, waits for locks and change feeds (KV_WAITING_MAX); retry later";

export const SURGE_REFUSAL: string = refusal(refusalDetail("HAProxy"));
export const WAITING_REFUSAL: string = refusal(WAITING_DETAIL);
/** Any other status would close an EventSource permanently. */
export const STREAM_REFUSAL: string = `status 200 ${eventReply(refusalJson(WAITING_DETAIL))} hdr Cache-Control no-store`;

const ATTEMPT_ADVICE = { outcome: "%[var(txn.outcome)]", retry: "%[var(txn.retry)]" };
const CLOSED_DETAIL =
  "the client closed its side of the connection, or sent an invalid body, after HAProxy had begun to forward the request";

/** For a backend. HAProxy responds to a half-close with 400, although a node may have the write by then. */
export const CLOSED_REPLY: string = `http-error status 400 ${reply(problemJson("request-invalid", CLOSED_DETAIL, ATTEMPT_ADVICE))}`;

export const FAILURE_REPLIES: string = FAILURES.map(([status, code, cause]): string => {
  const json = problemJson(code, detailOf(cause), ATTEMPT_ADVICE);
  return `http-error status ${status} ${reply(json)}`;
}).join("\n    ");

export const FAILURE_EVENTS: string = FAILURES.map(([status, code, cause]): string => {
  const json = problemJson(code, detailOf(cause), { outcome: "not-applied", retry: "after" });
  return `http-error status ${status} ${eventReply(json)}`;
}).join("\n    ");

function refusal(detail: string): string {
  return `status 429 ${reply(refusalJson(detail))} hdr Retry-After ${RETRY_AFTER_SECONDS}`;
}

function refusalJson(detail: string): string {
  const json = problemJson("overloaded", detail, ERRORS.overloaded);
  return `${json.slice(0, -1)},"retryAfterMs":${1_000 * RETRY_AFTER_SECONDS}}`;
}

function eventReply(json: string): string {
  const event = String.raw`"retry: 1000\nid: %[var(txn.last_event_id)]\nevent: problem\ndata: "'${json}'\n\n`;
  return `content-type text/event-stream lf-string ${event} hdr KV-Request-Id ${REQUEST_ID} hdr X-Own event`;
}

function detailOf(cause: string): string {
  return `in the last attempt of HAProxy, the node ${cause}`;
}

function reply(json: string): string {
  const headers = `hdr KV-Request-Id ${REQUEST_ID} hdr KV-Write-Id %[var(txn.own_write_id)] hdr X-Own problem`;
  return String.raw`content-type application/problem+json lf-string '${json}'\n ${headers}`;
}

function problemJson(
  code: ErrorCode,
  detail: string,
  { outcome, retry }: { readonly outcome: string; readonly retry: string },
): string {
  const { title } = ERROR_DOCS[code];
  const { status } = ERRORS[code];
  const members = {
    type: `/v1/errors/${code}`,
    title,
    status,
    detail,
    instance: REQUEST_ID,
    code,
    outcome,
  };
  return `${JSON.stringify(members).slice(0, -1)},%[var(txn.write_id_member)]"retry":"${retry}"}`;
}
