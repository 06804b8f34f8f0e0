import {
  FAILURE_REPLIES,
  rejection,
  STREAM_REFUSAL,
  SURGE_REFUSAL,
  WAITING_REFUSAL,
} from "./haproxy-problem.ts";
import type { ProxySettings } from "./settings.ts";
import {
  LEASE_TYPE,
  LOCK_METHODS,
  UNCOUNTED_COMMENT,
  UNCOUNTED_TARGET,
  WAITING_TARGET,
} from "./surge-limit.ts";
import { WRITE_METHODS } from "../../core/key-operations.ts";

/** The side that faces clients: ids, routes, limits and HAProxy's own errors. */
export function haproxyFrontend({ certificate }: ProxySettings): string {
  return `${DEFAULTS}

frontend public from front
    bind "$KV_LISTEN"${certificate === undefined ? "" : ' ssl crt "$KV_TLS_CERT"'}
    maxconn "$KV_CLIENTS_MAX"
    http-request set-var(txn.origin) req.fhdr(Origin)
    # Buffers the complete request, so that it can be retried. A slow client gets as much time as a node allows.
    http-request wait-for-body time 60s

    acl write method ${WRITE_METHODS.join(" ")}
    acl post method POST
    acl batch path /v1/batch
    acl transaction path /v1/transaction
    acl replication path_reg ^/v1/mirrors/[a-z0-9][a-z0-9._-]*/replication$
    acl reading_post path_reg ^/v1/(transaction/read|mirrors/[a-z0-9][a-z0-9._-]*/replication)$
    # Only a node refuses such a request, with 413 or 429. HAProxy before 3.0 would not read the rest of the body, so
    # a client that is still sending would get a reset instead of the response.
    acl large req.body_size gt 1048576
    acl large req.body_len gt 1048576
    acl has_write_id req.fhdr(KV-Write-Id) -m len ge 1

    # With this, a node checks a browser's host name (DNS rebinding), and takes no user from the proxy's certificate.
    # HAProxy hides "Connection: keep-alive", so it is assumed unless the encodings, which no page can set, rule out a browser.
    http-request set-header Quorate-Proxy "http keep-alive"
    http-request set-header Quorate-Proxy http if { req.hdr(Accept-Encoding) -m found } !{ req.hdr(Accept-Encoding) -m beg deflate identity }
    http-request set-header Quorate-Proxy https if { ssl_fc }

    # ---- ids: one request id for both logs and the response; the client's id is used if it is valid ---
    http-request set-var(txn.request_id) req.fhdr(KV-Request-Id) if { req.fhdr(KV-Request-Id) -m reg ^[A-Za-z0-9._:-]{1,64}$ }
    http-request set-var(txn.request_id) uuid() if !{ var(txn.request_id) -m found }
    http-request set-header KV-Request-Id %[var(txn.request_id)]
    acl has_attempt req.fhdr(KV-Attempt) -m len ge 1
    acl first_attempt req.fhdr(KV-Attempt) -m str 1
    # A write without a KV-Write-Id (the idempotency key) gets one. KV-Attempt: 1 tells the node that the id is new.
    http-request set-header KV-Attempt 1 if post !large !has_write_id !has_attempt
    # The prefix tells a node to prefer the client's Idempotency-Key to this id.
    http-request set-var(txn.id_prefix) str(proxy.) if { req.fhdr(Idempotency-Key) -m len ge 1 }
    # An increment, batch or transaction that says it is a retry gets no id: with a new one it could be applied twice.
    http-request set-header KV-Write-Id %[var(txn.id_prefix)]%[uuid()] if post !large !has_write_id first_attempt
    http-request set-header KV-Write-Id %[var(txn.id_prefix)]%[uuid()] if write !post !has_write_id
    # Only a valid write id is echoed in a problem document, so it needs no escaping.
    http-request set-var(txn.own_write_id) req.fhdr(KV-Write-Id) if write !batch !reading_post { req.fhdr(KV-Write-Id) -m reg ^[A-Za-z0-9._:-]{1,64}$ }
    http-request set-var-fmt(txn.write_id_member) '"writeId":"%[var(txn.own_write_id)]",' if { var(txn.own_write_id) -m found }
    http-request set-var(txn.outcome) str(not-applied)
    http-request set-var(txn.retry) str(after)
    http-request set-var(txn.outcome) str(unknown) if write !reading_post
    http-request set-var(txn.retry) str(same-write-id) if write !reading_post

    # Keys are not logged, because they may contain personal data. The node's log has their hash.
    # A mistyped target may have a key anywhere, so only the route is kept.
    http-request set-var(txn.logged_path) str(/)
    http-request set-var-fmt(txn.logged_path) /v1/%[path,field(3,/)] if { path_reg ^/v1/[a-z0-9]+(/|$) }
    http-request set-var(txn.logged_path) path if reading_post || { path /metrics }
    http-request set-var-fmt(txn.logged_path) /v1/changes/%[path,field(4,/)] if { path_beg /v1/changes/ }
    http-request set-var-fmt(txn.logged_path) /v1/%[path,field(3,/)]/%[path,field(4,/)]/ if { path_reg ^/v1/kv(64)?/[^/]*/ }
    http-request set-var(txn.write_id) req.fhdr(KV-Write-Id)
    # The trace id of a W3C traceparent header.
    http-request set-var(txn.trace_id) req.fhdr(traceparent),field(2,-) if { req.fhdr(traceparent) -m reg ^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2} }
    log-format '{"time":"%[date,utime(%Y-%m-%dT%H:%M:%SZ)]","request_id":"%[var(txn.request_id)]","trace_id":"%[var(txn.trace_id),json(utf8s)]","remote_addr":"%ci","method":"%HM","path":"%[var(txn.logged_path),json(utf8s)]","status":"%ST","bytes":%B,"duration_ms":%Ta,"write_id":"%[var(txn.write_id),json(utf8s)]","retries":"%rc","server":"%s","ended":"%ts"}'
    log global

${ROUTES}

backend requests from front
    stick-table type integer size 1 store conn_cur
backend waiting from front
    stick-table type integer size 1 store conn_cur
backend bursts from front
    stick-table type integer size 1 store http_req_rate(1m)`;
}

const DEFAULTS = `defaults front
    mode http
    timeout connect 500ms
    timeout server "$KV_READ_TIMEOUT"
    # Nodes announce that idle connections are kept for 75 s. HAProxy passes this on, and so must keep them longer.
    timeout client 80s
    timeout http-keep-alive 80s
    timeout http-request 10s # the headers; the body has more time, below
    timeout queue 500ms
    timeout check 1s
    option abortonclose # or a client that has left still gets the lock that it waited for; no effect in a backend
    option http-no-delay # or the kernel holds each event of a stream back for 200 ms, waiting for more

    # One retry, on another server.
    retries 1
    option redispatch 1

    # HAProxy's own errors, with the titles of docs/errors.md. X-Own distinguishes them from a node's. The
    # frontend removes this header.
    http-error ${rejection("request-invalid", "HAProxy could not parse the request")}
    http-error ${rejection("route-not-found", "HAProxy proxies only /v1/kv/{bucket}/{key} and /v1/kv64/{bucket}/{base64url}, without explain, /v1/changes/{bucket}, reads of /v1/history/{bucket}, /v1/mirrors/{bucket}/replication, /v1/batch, /v1/transaction, /v1/transaction/read and /v1/errors/{code}")}
    http-error ${rejection("request-timeout", "the headers must arrive within 10 s, the body within 60 s")}
    ${FAILURE_REPLIES}`;

const ROUTES = String.raw`    # ---- routes --------------------------------------------------------------------------------------
    http-request set-log-level silent if { path /healthz }
    http-request return status 200 content-type text/plain lf-string "HAProxy is up, ready nodes: %[nbsrv(read)]\n" if { path /healthz }
    http-request return ${rejection("uri-too-long", "the target must stay within 8 KiB")} if { url,length gt 8192 }
    http-request return ${rejection("headers-too-large", "all headers together must stay within 16 KiB")} if { req.hdrs,length gt 16384 }
    # Matches the raw target, which is also what a node receives and takes literally: dot segments and escapes
    # lead nowhere else. "explain", however it is escaped, is for operators, who query a node directly.
    http-request deny deny_status 404 unless batch || transaction || reading_post || { path_beg /v1/kv/ /v1/kv64/ /v1/changes/ /v1/errors/ } || METH_GET { path_beg /v1/history/ }
    http-request deny deny_status 404 if { url -m reg -i ^[^?]*\?(.*&)?(e|%65)(x|%78)(p|%70)(l|%6c)(a|%61)(i|%69)(n|%6e)(=|&|$) }
    http-request deny deny_status 400 unless { req.hdr(Host) -m found } || HTTP_1.0

    # The long timeout applies to a "timeout" above 2,400 ms (the TypeScript client's default), and to one that is not
    # a plain number, because a node may still parse it as one. If the node cannot, it rejects the request immediately.
    http-request set-var(txn.patient) bool(true) if { url_param(timeout) -m found } !{ url_param(timeout) -m reg ^(0*(1?[0-9]{1,3}|2[0-3][0-9]{2}|2400))?$ }

    # It also applies to a change feed stream, on which nodes send something at least every 15 s.
    http-request set-var(txn.stream) bool(true) if { path_beg /v1/changes/ } { req.hdr(Accept) -m sub -i text/event-stream }
    http-request set-var(txn.patient) bool(true) if { var(txn.stream) -m bool }
    http-request set-var(txn.last_event_id) req.fhdr(Last-Event-ID) if { var(txn.stream) -m bool }

    # The other site of a mirror polls several times a second, so only its failures are logged. Its POST only reads.
    http-request set-var(txn.patient) bool(true) if replication
    http-request set-var(txn.replication) bool(true) if replication
    http-response set-log-level silent if { var(txn.replication) -m bool } { status 200 }

    # This id groups the attempts of one request.
    http-request set-header X-Request-Tries %[uuid()] if write
    http-request del-header X-Short-Timeout

    # A batch or transaction that is large or has no write id gets one attempt, with the long timeout.
    http-request set-var(txn.once) bool(true) if large || batch !has_write_id || transaction !has_write_id
    http-request set-var(txn.patient) bool(true) if { var(txn.once) -m bool }

    # ---- surges --------------------------------------------------------------------------------------
    # A request beyond the limit passes while the budget for bursts lasts. A surge uses that up, and its excess gets 429.
    ${UNCOUNTED_COMMENT}
    acl uncounted url -m reg '${UNCOUNTED_TARGET}'
    acl uncounted req.fhdr(Content-Type) -m reg '${LEASE_TYPE}'
    acl uncounted method OPTIONS
    acl conditional req.fhdr(If-Match) -m found
    acl conditional req.fhdr(If-None-Match) -m found
    http-request set-var(txn.counted) bool(true) unless uncounted || conditional { method ${LOCK_METHODS.join(" ")} }
    acl counted var(txn.counted) -m bool
    acl full int(1),table_conn_cur(requests) ge "$KV_REQUESTS_MAX"
    http-request return ${SURGE_REFUSAL} if counted full !large { int(1),table_http_req_rate(bursts) ge "$KV_BURST_MAX" }
    http-request track-sc1 int(1) table bursts if counted full
    http-request track-sc1 int(1) table requests if counted # unless the previous rule has taken sc1
    # Requests that wait on purpose must leave connections for the others.
    acl waiting url -m reg '${WAITING_TARGET}'
    acl crowded int(1),table_conn_cur(waiting) ge "$KV_WAITING_MAX"
    http-request return ${STREAM_REFUSAL} if waiting crowded { var(txn.stream) -m bool } { method GET }
    http-request return ${WAITING_REFUSAL} if waiting crowded !large !{ method OPTIONS }
    http-request track-sc1 int(1) table waiting if waiting
    # Idle connections must not keep out the clients that wait to be accepted.
    http-after-response set-header Connection close if { fe_conn ge "$KV_CLIENTS_MAX" }

    acl own res.hdr(X-Own) -m found
    http-after-response set-status 502 if own { status 503 }
    # Any origin may read HAProxy's own errors. They contain no data, and HAProxy does not know the nodes' --cors-origins.
    http-after-response set-header Access-Control-Allow-Origin %[var(txn.origin)] if own { var(txn.origin) -m found }
    http-after-response set-header Access-Control-Allow-Credentials true if own
    http-after-response set-header Access-Control-Expose-Headers "KV-Request-Id, KV-Write-Id, Retry-After" if own
    http-after-response set-header Vary Origin if own
    http-after-response del-header X-Own

    use_backend stream if { var(txn.stream) -m bool } { method GET }
    use_backend any_read if { nbsrv(read) eq 0 } !write || { nbsrv(read) eq 0 } reading_post
    use_backend any if { nbsrv(read) eq 0 }
    use_backend write if write !reading_post
    default_backend read`;
