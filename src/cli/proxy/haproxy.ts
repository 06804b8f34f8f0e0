import { addressText } from "../../core/address.ts";
import { haproxyBackends } from "./haproxy-backends.ts";
import { haproxyFrontend } from "./haproxy-frontend.ts";
import { resolversSections } from "./haproxy-servers.ts";
import { connectTimeout, duration, type ProxySettings } from "./settings.ts";
import { surgeLimitOf } from "./surge-limit.ts";

const CLIENTS_MIN = 1_000;
/** The connections that requests which wait on purpose cannot take. */
const RESERVED_CLIENTS = 100;

/** A complete haproxy.cfg: the settings, then the rules, which read them from variables. */
export function haproxyConfig(settings: ProxySettings): string {
  const { command, readTimeoutMs, longReadTimeoutMs } = settings;
  // Less than the inner hop's two attempts to connect, so that hung nodes cause a 504, and not a 502.
  const connectingMs = settings.upstreamTls === undefined ? 500 : 2_000;
  const { requestsMax, budgetPerMinute } = surgeLimitOf(settings, "haproxy");
  // The connections beyond the limit carry refusals, and requests that wait on purpose.
  const clientsMax = Math.max(CLIENTS_MIN, Math.ceil(1.25 * requestsMax));
  const waitingMax = clientsMax - RESERVED_CLIENTS;
  return `# HAProxy 2.6 or later in front of Quorate: docs/operate/proxies.md.
# To change the nodes, TLS or timeouts, generate this file again:
#
#   ${command}
#   haproxy -C /some/writable/directory/ -f /path/to/haproxy.cfg

# ==== Settings ========================================================================================
global
    ${connectionLines(settings).join("\n    ")}
    setenv KV_READ_TIMEOUT ${duration(readTimeoutMs)} # above the nodes' --request-timeout-ms, so that they respond first
    setenv KV_ATTEMPT_TIMEOUT ${duration(readTimeoutMs + connectingMs)} # KV_READ_TIMEOUT, plus the time to connect
    setenv KV_REQUESTS_MAX ${requestsMax} # requests in flight, beyond which a surge is refused
    setenv KV_BURST_MAX ${budgetPerMinute} # requests a minute that may pass beyond that limit
    setenv KV_WAITING_MAX ${waitingMax} # long polls, waits for locks and change feeds; keep it below KV_CLIENTS_MAX
    setenv KV_CLIENTS_MAX ${clientsMax} # connections; further ones wait to be accepted
    maxconn ${4 * clientsMax} # four times KV_CLIENTS_MAX, for inner and idle connections: two file descriptors each (ulimit -n)
    no strict-limits # under a lower ulimit -n, start with a warning
    # For containers. HAProxy does not block on stdout: it drops a line that stdout cannot take immediately. To get
    # every line, name a syslog server here instead: log 127.0.0.1:514 len 8192 format raw local0
    log stdout format raw local0

${resolversSections(settings)}# ==== Rules: nothing below needs editing ==============================================================
global
    # HAProxy retries a request from memory, so one buffer must hold all of it: the largest value (1 MiB) and
    # 64 KiB of headers. A write fills up to six buffers, which use memory only as far as they are filled. The
    # worst case, with all connections writing the largest value, is 6 MiB for each of KV_CLIENTS_MAX.
    tune.bufsize 1114112
    # A write uses four file descriptors. By default, HAProxy keeps no idle connection once a quarter of them are in
    # use, so under load each request would open a connection to a node, and each with TLS would need a handshake.
    tune.pool-low-fd-ratio 50
    tune.pool-high-fd-ratio 50
    hard-stop-after ${duration(longReadTimeoutMs + 4_000)} # above the longest wait for a node

${haproxyFrontend(settings)}

${haproxyBackends(settings)}
`;
}

function connectionLines(settings: ProxySettings): readonly string[] {
  const { nodes, listen, certificate, upstreamTls } = settings;
  const variables: readonly (readonly [string, string | undefined])[] = [
    ["LISTEN", listen.includes(":") ? listen : `:${listen}`],
    ["TLS_CERT", certificate?.cert],
    ...nodes.map(({ address }, at) => [`NODE_${at + 1}`, addressText(address)] as const),
    ["UPSTREAM_CA", upstreamTls?.ca],
    ["UPSTREAM_NAME", upstreamTls?.name],
    ["UPSTREAM_CERT", upstreamTls?.certificate?.cert],
    ["CONNECT_TIMEOUT", connectTimeout(settings)],
  ];
  return variables.flatMap(([name, value]) =>
    value === undefined ? [] : `setenv KV_${name} ${value}`,
  );
}
