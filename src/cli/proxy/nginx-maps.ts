import { ERROR_DOCS } from "../../core/error-docs.ts";
import { ERRORS, type ErrorCode } from "../../core/errors.ts";
import { alternatives, KEY_METHODS, WRITE_METHODS } from "../../core/key-operations.ts";
import { hasNamedGroups, hasThirdNode } from "./nginx-upstreams.ts";
import { isName, type ProxySettings } from "./settings.ts";
import {
  LEASE_TYPE,
  LOCK_METHODS,
  refusalDetail,
  RETRY_AFTER_SECONDS,
  SHORT_QUEUES,
  surgeLimitOf,
  UNCOUNTED_COMMENT,
  UNCOUNTED_TARGET,
} from "./surge-limit.ts";

/** The errors that nginx reports itself, with their `detail`. */
const PROBLEMS: readonly (readonly [ErrorCode, string])[] = [
  ["request-invalid", "nginx could not parse the request"],
  [
    "route-not-found",
    "nginx proxies only /v1/kv/{bucket}/{key} and /v1/kv64/{bucket}/{base64url}, without explain, /v1/changes/{bucket}, reads of /v1/history/{bucket}, /v1/mirrors/{bucket}/replication, /v1/batch, /v1/transaction, /v1/transaction/read and /v1/errors/{code}",
  ],
  ["method-not-allowed", `use ${alternatives(KEY_METHODS)} for a key`],
  ["value-too-large", "a value is limited to 1 MiB and a batch or transaction to 4 MiB"],
  ["uri-too-long", "the request line must stay within 8 KiB"],
  ["headers-too-large", "each header must stay within 8 KiB, all together within 32 KiB"],
  ["overloaded", refusalDetail("nginx")],
  [
    "gateway-unavailable",
    "in the last attempt, nginx could not connect, or the node closed the connection without a response",
  ],
  [
    "gateway-timeout",
    "in the last attempt, the node accepted the request but did not complete it in time",
  ],
  ["internal", "nginx failed"],
];

const PROBLEM_ENTRIES = PROBLEMS.map(([code, detail]): string => {
  const json = JSON.stringify({
    type: `/v1/errors/${code}`,
    title: ERROR_DOCS[code].title,
    code,
    detail,
  });
  return `${code === "internal" ? "default" : ERRORS[code].status} '${json.slice(1, -1)}';`;
});

export function nginxMaps(settings: ProxySettings): string {
  const refusals = hasNamedGroups(settings) ? [REFUSAL_MAP] : [];
  return [
    REQUEST_MAPS,
    retryMap(settings),
    ...refusals,
    BACK_MAPS,
    ...(hasThirdNode(settings) ? [LAST_MAPS] : []),
    RETRY_BUDGET,
    "",
    surgeMaps(settings),
    "",
    RESPONSE_MAPS,
  ].join("\n");
}

const REQUEST_MAPS = String.raw`    # ---- request classification ----------------------------------------------------------------------
    # Taken from the request line, because a redirect to the error document turns $request_method into GET.
    map $request $kv_method {
        "~^(?<method>[A-Z]+) " $method;
    }
    # The nodes decide which methods a route allows, and respond to CORS preflight requests.
    map "$kv_method $request_uri" $kv_op {
        "~^POST /v1/batch(\?|$)" batch;
        "~^POST /v1/transaction/read(\?|$)" atomic_read;
        "~^POST /v1/mirrors/" read;
        "~^(${WRITE_METHODS.join("|")}) " write;
        default read;
    }
    map $request_uri $kv_replication {
        "~^/v1/mirrors/[a-z0-9][a-z0-9._-]*/replication(\?|$)" replication;
    }
    # On a stream, nodes send something at least every 15 s and turn off nginx's buffering.
    map "$request_uri $http_accept" $kv_stream {
        "~*^/v1/changes/\S* .*text/event-stream" stream;
        default "";
    }
    # The long read timeout applies to streams, mirrors and a "timeout" above 2,400 ms (the TypeScript client's default).
    # It also applies to a "timeout" that is not a plain number, because a node may still parse it as one. If the
    # node cannot, it rejects the request immediately.
    map $kv_stream$kv_replication$arg_timeout $kv_patience {
        "" "";
        "~^0*(1?[0-9]{1,3}|2[0-3][0-9]{2}|2400)$" "";
        default _long;
    }
    map "$kv_op$kv_patience|$http_quorate_read_only|$kv_write_id" $kv_handler {
        "~^batch.*\|$" once;
        "~^\w+_long\|" long;
        "~^(atomic_)?read" read;
        "~^batch\|1\|" read; # the reads that the TypeScript client coalesces
        default write;
    }
    # Chunks can be malformed or too many, and a large body needs a temporary file.
    map $http_transfer_encoding$content_length $kv_entry {
        "~*^(chunked|\d{6})" body;
        default $kv_handler;
    }
    # HTTP/1.0 needs no Host header, but the request to the node does.
    map $http_host $kv_host {
        "" localhost;
        default $host;
    }

    # ---- ids and attempts ----------------------------------------------------------------------------
    # One request id for nginx's log, the node's log and the response. The client's id is used if it is valid.
    map $http_kv_request_id $kv_request_id {
        "~^[A-Za-z0-9._:-]{1,64}$" $http_kv_request_id;
        default $request_id;
    }
    # The prefix tells a node to prefer the client's Idempotency-Key to this id.
    map $http_idempotency_key $kv_new_write_id {
        "" $request_id;
        default proxy.$request_id;
    }
    # A write without a KV-Write-Id (the idempotency key) gets one, so that a retry is recognised as the same write.
    # An increment, batch or transaction that says it is a retry gets no id: with a new one it could be applied twice.
    map "$kv_method $http_kv_attempt|$http_kv_write_id" $kv_write_id {
        "~^POST 1?\|$" $kv_new_write_id;
        "~^(${WRITE_METHODS.filter((method) => method !== "POST").join("|")}) [^|]*\|$" $kv_new_write_id;
        default $http_kv_write_id;
    }
    # KV-Attempt: 1 tells the node that the id is new.
    map "$kv_method $http_kv_attempt|$http_kv_write_id" $kv_attempt_first {
        "POST |" 1;
        default $http_kv_attempt;
    }`;

function retryMap(settings: ProxySettings): string {
  const rules = [
    ...(settings.nodes.some(isName)
      ? [String.raw`"~\|(PUT|DELETE) write 0*[0-2]?$" 2; # @again may send it to several addresses`]
      : []),
    String.raw`"~^[-,: ]*503\|" $kv_attempt_first;`,
    String.raw`"~^[^|]*\|[0,: ]*\|" $kv_attempt_first;`,
    String.raw`"~^[^|]*\|[^|]*\|\w+ (write|batch) 0*[0-2]?$" 2;`,
  ];
  return `    # A write that may have been applied is retried with KV-Attempt: 2, or the client's value if that is higher.
    # It was certainly not applied if the node rejected it with 503, or if no byte was sent.
    map "$upstream_status|$upstream_bytes_sent|$kv_method $kv_op $http_kv_attempt" $kv_attempt_again {
        ${rules.join("\n        ")}
        default $kv_attempt_first;
    }`;
}

const REFUSAL_MAP = `    # After a 503, these first go to one address unchanged, so that a second rejection still says "not-applied".
    map $kv_method $kv_after_503 {
        PUT refused;
        DELETE refused;
        default again;
    }`;

const BACK_MAPS = String.raw`    # Empty if the request returns to its first group. It counts as a retry there unless the second node got no byte.
    map "$upstream_header_time|$upstream_status" $kv_final_status {
        "~^[\d.]+ : .*-\|" "";
        "~504$" 504;
        default 502;
    }
    map "$upstream_bytes_sent|$kv_op $http_kv_attempt" $kv_attempt_back {
        "~:.*[1-9].*\|(write|batch) 0*[0-2]?$" 2;
        default $kv_attempt_again;
    }`;

const LAST_MAPS = String.raw`    # A third node is tried if none has responded and at most one got the request. So failed connections do not use up
    # the retry, and nodes that are too busy to respond get no more load.
    map "$upstream_header_time|$upstream_bytes_sent" $kv_after_retry {
        "~\|[0,: ]*$" last; # a name that did not resolve has a header time too
        "~\d.*\|" back;
        "~[1-9].*[,:].*[1-9]" back;
        default last;
    }
    # @last may send a PUT or DELETE to several nodes. nginx never resends a POST or PATCH of which it has sent a byte.
    map "$kv_method $http_kv_attempt" $kv_attempt_last {
        "~^(PUT|DELETE) 0*[0-2]?$" 2;
        default $kv_attempt_back;
    }`;

const RETRY_BUDGET = String.raw`    # One partitioned node returns a few 504s, but an overloaded cluster returns many, and retries would add to its load.
    # So the retries of writes after a node's own 504 have a budget.
    map "$kv_op|$upstream_status|$upstream_header_time" $kv_retry_budget {
        "~^(write|batch)\|.*504\|.*\d$" writes;
    }
    limit_req_zone $kv_retry_budget zone=kv_retries:1m rate=10r/s;
    limit_req_status 504;
    # nginx applies limit_req only once to a request, so a write that was queued cannot use the budget, and gets no such retry.
    map "$kv_retry_budget $limit_req_status" $kv_is_over_budget {
        "~^writes ." 1;
    }`;

function surgeMaps(settings: ProxySettings): string {
  const { dequeuedPerSecond } = surgeLimitOf(settings, "nginx");
  return String.raw`    # ---- surges --------------------------------------------------------------------------------------
    limit_conn_zone $kv_counted zone=kv_requests:1m;
    limit_conn_status 418; # not 429, which a node sends too
    limit_req_zone $kv_counted zone=kv_queue:1m rate=${dequeuedPerSecond}r/s;
    map $arg_timeout $kv_queue {
        ${SHORT_QUEUES.map(({ name, timeouts }) => `"~^0*${timeouts}$" ${name};`).join("\n        ")}
        default queue;
    }
    ${UNCOUNTED_COMMENT}
    map $request_uri $kv_counted {
        "~${UNCOUNTED_TARGET}" "";
        default $kv_counted_by_headers;
    }
    map "$kv_method $http_if_match$http_if_none_match|$content_type" $kv_counted_by_headers {
        "~^OPTIONS |^(${LOCK_METHODS.join("|")}) [^|]|${LEASE_TYPE}" "";
        default all;
    }`;
}

const RESPONSE_MAPS = String.raw`    # ---- problem documents ---------------------------------------------------------------------------
    map $status $problem_kind {
        ${PROBLEM_ENTRIES.join("\n        ")}
    }
    map "$kv_op $status" $problem_outcome {
        "~^(write|batch) 50\d$" '"outcome":"unknown","retry":"same-write-id"';
        "~ 50\d$" '"outcome":"not-applied","retry":"after"';
        "~ 429$" '"outcome":"not-applied","retry":"after","retryAfterMs":${1_000 * RETRY_AFTER_SECONDS}';
        default '"outcome":"not-applied","retry":"no"';
    }
    # Only a valid write id is echoed, so it needs no escaping.
    map "$kv_op $kv_write_id" $problem_write_id {
        "~^write (?<write_id>[A-Za-z0-9._:-]{1,64})$" $write_id;
    }
    map $problem_write_id $problem_write_id_member {
        "" "";
        default '"writeId":"$problem_write_id",';
    }
    map $status $problem_retry_after {
        429 ${RETRY_AFTER_SECONDS};
    }
    map $status $problem_allow {
        405 "${KEY_METHODS.join(", ")}";
    }
    map "$kv_method $kv_stream $status" $problem_is_event {
        "~^GET stream 50[24]$" 1;
    }

    # A purge of the history is for operators, who send it to a node.
    map "$request_method $request_uri" $kv_purge {
        "~^DELETE /v1/history/" 1;
        default 0;
    }

    # ---- access log ----------------------------------------------------------------------------------
    # Keys are not logged, because they may contain personal data. The node's log has their hash
    # under the write id. A mistyped target may have a key anywhere, so only the route is kept.
    map $request_uri $kv_logged_path {
        "~^(?<bucket_path>/v1/(kv(64)?/[^/?#]*/|changes/[^/?#]*))" $bucket_path;
        "~^(?<route_path>/v1/(mirrors/[^/?#]*/replication|transaction/read|[a-z0-9]+)|/metrics)([/?#]|$)" $route_path;
        default /;
    }
    # The other site of a mirror polls several times a second, so only its failures are logged.
    map "$kv_replication $status" $kv_is_logged {
        "replication 200" 0;
        default 1;
    }
    # The trace id of a W3C traceparent header.
    map $http_traceparent $kv_trace_id {
        "~^[0-9a-f]{2}-(?<trace_id>[0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}" $trace_id;
    }
    uninitialized_variable_warn off; # requests too malformed to reach "set" are logged too`;
