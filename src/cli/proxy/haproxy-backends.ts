import { CLOSED_REPLY, FAILURE_EVENTS } from "./haproxy-problem.ts";
import { haproxyServers, type Server } from "./haproxy-servers.ts";
import {
  connectTimeout,
  duration,
  usesDns,
  type ProxySettings,
  type UpstreamTls,
} from "./settings.ts";

/** The inner hop's status for a timeout. `retry-on` knows it, and no node sends it. */
const TIMED_OUT = 425;

/** The side that faces the nodes: health checks and retries. */
export function haproxyBackends(settings: ProxySettings): string {
  const { longReadTimeoutMs } = settings;
  const servers = haproxyServers(settings);
  const socket = ({ name }: Server): string => `unix@${name}.sock`;
  const ready = (server: Server): string => `${socket(server)} track read/${server.name}`;
  const primaries = servers.filter(({ isBackup }) => !isBackup);
  const longTimeout = duration(longReadTimeoutMs);
  const innerTimeout = `timeout server "$KV_ATTEMPT_TIMEOUT"
    http-request set-timeout server ${longTimeout} if { var(txn.patient) -m bool }
    http-request set-header X-Short-Timeout 1 unless { var(txn.patient) -m bool }
    http-response deny deny_status 504 if { status ${TIMED_OUT} }`;
  return `# ---- reads -------------------------------------------------------------------------------------------
# A read is also retried on another node after a 503 (starting, draining, partitioned from the other
# replicas) or a 504 (partitioned, but not yet detected). The second response is final.
backend read from front
    balance roundrobin
    retry-on conn-failure empty-response response-timeout 503 504
    http-request set-timeout server ${longTimeout} if { var(txn.patient) -m bool }
    option httpchk GET /readyz
    http-check expect status 200
    ${healthCheck(settings)}
    ${nodeServers(servers, settings)}

# ---- writes ------------------------------------------------------------------------------------------
# HAProxy retries a request unchanged, but a retried write must be marked as such. So a write goes through
# one more frontend, which has a socket for each node and counts the attempts of a request:
#
#   public ─► write ─┬─ kv1.sock ─► try ─► kv1        first attempt
#                    └─ kv2.sock ─► try ─► kv2        second attempt: KV-Attempt: 2
#
# If a node fails, "try" closes the connection without a response. If it does not respond within KV_READ_TIMEOUT, "try"
# reports ${TIMED_OUT}: it keeps that time, because only it knows when the connection to the node was open. "write" retries in
# both cases. It also retries after a 503, which proves that the write was not applied, and that another node may succeed:
# this one is isolated, starting or draining, or its clock is unsafe. Any other response is final, including 429, 504 and 507.
backend write from front
    balance roundrobin
    retry-on conn-failure empty-response response-timeout ${TIMED_OUT} 503
    ${innerTimeout}
    http-request disable-l7-retry if { var(txn.once) -m bool }
    ${CLOSED_REPLY}
    ${pool(servers, ready)}

# While no node is ready, reads and writes go to any node, in the same way.
backend any from front
    balance roundrobin
    retry-on conn-failure empty-response response-timeout ${TIMED_OUT} 503
    ${innerTimeout}
    http-request disable-l7-retry if { var(txn.once) -m bool }
    ${CLOSED_REPLY}
    ${pool(servers, socket)}

backend any_read from front
    balance roundrobin
    retry-on conn-failure empty-response response-timeout ${TIMED_OUT} 503 504
    ${innerTimeout}
    ${CLOSED_REPLY}
    ${pool(servers, socket)}

# ---- streams -----------------------------------------------------------------------------------------
# HAProxy's own errors are events with status 200 here, so that an EventSource reconnects. The backups are used while
# no node is ready.
backend stream from front
    balance roundrobin
    option allbackups
    retry-on conn-failure empty-response response-timeout 503 504
    http-request set-timeout server ${longTimeout}
    ${FAILURE_EVENTS}
    acl own res.hdr(X-Own) event
    http-after-response set-status 200 if own
    http-after-response set-header Cache-Control no-store if own
    ${lines(servers, (server) => `server ${server.name} ${ready(server)}`)}
    ${lines(primaries, (server, id) => `server any${id} ${socket(server)} backup`)}

${attemptCounter(servers, settings)}`;
}

/** `inter` also limits how long a check may take to connect, and a busy node's TLS handshake can take seconds. */
function healthCheck(settings: ProxySettings): string {
  const intervals =
    settings.upstreamTls === undefined
      ? "inter 500ms"
      : `inter ${connectTimeout(settings)} fastinter 250ms downinter 500ms`;
  return `default-server check ${intervals} fall 2 rise 1`;
}

/** The inner hop, which marks the retry of a write. */
function attemptCounter(servers: readonly Server[], settings: ProxySettings): string {
  const { longReadTimeoutMs } = settings;
  return `defaults inner
    mode http
    timeout connect 500ms
    timeout server ${duration(longReadTimeoutMs + 1_000)} # "write" times out first, unless X-Short-Timeout is set
    timeout client 75s
    timeout http-keep-alive 75s
    option abortonclose
    option http-no-delay
    errorfile 502 /dev/null
    errorfile 503 /dev/null
    http-error status 504 content-type text/plain string timeout hdr X-Own timeout

# An entry is needed from the first attempt until the second has begun. When the table is full, the oldest
# entries are evicted.
backend tries from inner
    stick-table type string len 36 size 100k expire ${duration(longReadTimeoutMs + 29_000)} store http_req_cnt,gpt0

frontend try from inner
    ${lines(servers, ({ name }, id) => `bind unix@${name}.sock id ${id}`)}
    http-request track-sc0 req.hdr(X-Request-Tries) table tries
    # 2, or the client's value if that is higher. A request that was rejected with 503 does not count as an attempt.
    http-response sc-set-gpt0(0) 1 if { status 503 }
    http-request set-header KV-Attempt 2 if { sc0_http_req_cnt(tries) gt 1 } { sc0_get_gpt0(tries) eq 0 } !{ req.fhdr(KV-Attempt) -m reg ^0*([3-9]|[1-9][0-9]+)$ }
    http-request del-header X-Request-Tries
    http-after-response set-status ${TIMED_OUT} if { res.hdr(X-Own) -m found }
    default_backend tried

# If the connection cannot be opened, nothing was sent, so the request goes to another node unchanged. A retry by
# "write" would carry KV-Attempt: 2, which a busy counter may have to reject. Never add another condition to retry-on.
backend tried from inner
    balance roundrobin
    retries 1
    retry-on conn-failure
    option redispatch 1
    http-request set-timeout server "$KV_READ_TIMEOUT" if { req.hdr(X-Short-Timeout) -m found }
    http-request del-header X-Short-Timeout
    ${lines(servers, ({ name }, id) => `use-server ${name} if { so_id ${id} }`)}
    ${nodeServers(servers, settings)}`;
}

function lines(servers: readonly Server[], line: (server: Server, id: number) => string): string {
  return servers.map((server, at) => line(server, at + 1)).join("\n    ");
}

/** The `server` lines of a backend. Its backups are used, all together, while no other server is up. */
function pool(servers: readonly Server[], targetOf: (server: Server) => string): string {
  const option = servers.some(({ isBackup }) => isBackup) ? "option allbackups\n    " : "";
  const line = (server: Server): string =>
    `server ${server.name} ${targetOf(server)}${server.isBackup ? " backup" : ""}`;
  return option + lines(servers, line);
}

const RENEW_CONNECTIONS = [
  ".if !version_atleast(3.4)",
  "    # An older HAProxy goes on using its connections to a node's former address, for as long as that responds.",
  "    http-request set-header Connection close if { rand(20) eq 0 }",
  ".endif",
];

function nodeServers(servers: readonly Server[], settings: ProxySettings): string {
  const { nodes, upstreamTls } = settings;
  return [
    ...(nodes.some((node) => usesDns(node, settings)) ? RENEW_CONNECTIONS : []),
    'timeout connect "$KV_CONNECT_TIMEOUT"',
    ...(upstreamTls === undefined ? [] : [tlsLine(upstreamTls)]),
    pool(servers, ({ target }) => target),
  ].join("\n    ");
}

/** From 3.3, HAProxy's default SNI is the client's Host header, and an SNI overrides `verifyhost`. */
function tlsLine({ certificate }: UpstreamTls): string {
  const own = certificate === undefined ? "" : ' crt "$KV_UPSTREAM_CERT"';
  return `default-server ssl verify required ca-file "$KV_UPSTREAM_CA" verifyhost "$KV_UPSTREAM_NAME" sni "str($KV_UPSTREAM_NAME)"${own}`;
}
