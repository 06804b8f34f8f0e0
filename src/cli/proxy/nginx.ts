import { nginxLocations } from "./nginx-locations.ts";
import { nginxMaps } from "./nginx-maps.ts";
import { nginxUpstreams } from "./nginx-upstreams.ts";
import {
  connectTimeout,
  duration,
  RESOLVING_NGINX,
  usesDns,
  type CertificateFiles,
  type ProxySettings,
} from "./settings.ts";
import { surgeLimitOf } from "./surge-limit.ts";

const OPEN_FILES = 1_024;

export function nginxConfig(settings: ProxySettings): string {
  const { command, nodes, readTimeoutMs, longReadTimeoutMs, isOldNginx = false } = settings;
  const oldest =
    !isOldNginx && nodes.some((node) => usesDns(node, settings)) ? RESOLVING_NGINX : "1.22";
  const connections = 4_096 + surgeLimitOf(settings, "nginx").queueMax;
  return `# nginx ${oldest} or later in front of Quorate: docs/operate/proxies.md.
# To change the nodes, TLS or timeouts, generate this file again:
#
#   ${command}
#   nginx -p /some/writable/directory/ -c /path/to/nginx.conf -e stderr -g 'daemon off;'

# ==== Settings ========================================================================================
worker_processes auto;
worker_rlimit_nofile ${connections + OPEN_FILES}; # worker_connections, plus logs and buffered bodies; at most ulimit -Hn
pcre_jit on;
worker_shutdown_timeout ${duration(longReadTimeoutMs + 2_000)}; # ends change feed streams, which would block a reload forever
error_log stderr error;
pid nginx.pid; # relative to -p, like the temporary files

events {
    worker_connections ${connections}; # two per request, one while it is queued
}

http {
    ${nginxUpstreams(settings).join("\n    ")}

    ${[`proxy_connect_timeout ${connectTimeout(settings)};`, ...upstreamTlsLines(settings)].join("\n    ")}
    proxy_read_timeout ${duration(readTimeoutMs)}; # above the nodes' --request-timeout-ms, so that they respond first

    # The $upstream_… variables hold one entry per attempt, separated by ", " or " : ".
    log_format kv_json escape=json
        '{"time":"$time_iso8601","request_id":"$kv_request_id","trace_id":"$kv_trace_id","remote_addr":"$remote_addr",'
        '"method":"$kv_method","path":"$kv_logged_path","status":"$status","request_bytes":$request_length,'
        '"bytes":$bytes_sent,"duration_s":$request_time,"write_id":"$kv_write_id","attempt":"$kv_attempt",'
        '"upstream_addr":"$upstream_addr","upstream_status":"$upstream_status",'
        '"upstream_connect_s":"$upstream_connect_time","upstream_header_s":"$upstream_header_time",'
        '"upstream_s":"$upstream_response_time"}';
    # "" is the stderr that nginx has inherited. Under systemd that is a socket, which /dev/stderr cannot open again.
    access_log "" kv_json if=$kv_is_logged;

    server {
        ${listenLines(settings).join("\n        ")}
        error_log stderr crit; # nginx's own failures. With "error", it also says why each attempt on a node has failed.

        # ==== Rules: nothing below needs editing ======================================================
${nginxLocations(settings)}
    }

${nginxMaps(settings)}

${TRANSPORT}
}
`;
}

const TLS_VERSIONS = "TLSv1.2 TLSv1.3";

function listenLines({ listen, certificate }: ProxySettings): readonly string[] {
  if (certificate === undefined) return [`listen ${listen};`];
  return [
    `listen ${listen} ssl;`,
    `ssl_protocols ${TLS_VERSIONS};`,
    ...certificateLines("ssl", certificate),
  ];
}

function upstreamTlsLines({ upstreamTls }: ProxySettings): readonly string[] {
  if (upstreamTls === undefined) return [];
  const { ca, name, certificate } = upstreamTls;
  return [
    `proxy_ssl_protocols ${TLS_VERSIONS};`,
    "proxy_ssl_verify on;",
    `proxy_ssl_trusted_certificate ${ca};`,
    `proxy_ssl_name ${name};`,
    ...(certificate === undefined ? [] : certificateLines("proxy_ssl", certificate)),
  ];
}

function certificateLines(
  prefix: string,
  { cert, key = cert }: CertificateFiles,
): readonly string[] {
  return [`${prefix}_certificate ${cert};`, `${prefix}_certificate_key ${key};`];
}

const TRANSPORT = `    # ---- limits --------------------------------------------------------------------------------------
    client_max_body_size 4m; # the largest batch; the nodes enforce the limit for a value
    client_body_buffer_size 128k; # larger values are buffered in a file, so that a retry can resend them
    client_header_buffer_size 4k;
    large_client_header_buffers 4 8k; # a key of 1,024 bytes is 3,072 characters; KV-Context is up to 4 KiB
    client_header_timeout 10s;
    client_body_timeout 10s;
    send_timeout 10s;
    keepalive_timeout 75s;
    keepalive_requests 100000;

    client_body_temp_path client_body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi; # unused, but nginx creates them all
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;

    default_type application/octet-stream;
    server_tokens off;
    gzip off; # it would weaken the ETags

    # ---- upstream requests ---------------------------------------------------------------------------
    proxy_http_version 1.1; # idle connections stay open for 60 s, so nodes must keep them longer
    proxy_request_buffering on;
    proxy_buffer_size 16k; # response headers: KV-Context alone takes up to 4 KiB
    proxy_buffers 16 16k;
    proxy_redirect off;
    proxy_pass_header Date; # from the same clock as Last-Modified
    proxy_send_timeout 2500ms;
    # An attempt without a response is retried explicitly, in @again. nginx's built-in retry would resend a write
    # without marking it as another attempt.
    proxy_next_upstream off;

    proxy_set_header Host $kv_host;
    proxy_set_header Connection "";
    # With this, a node checks a browser's host name (DNS rebinding), and takes no user from the proxy's certificate.
    proxy_set_header Quorate-Proxy "$scheme $http_connection";
    proxy_set_header KV-Request-Id $kv_request_id;
    proxy_set_header KV-Write-Id $kv_write_id;
    proxy_set_header KV-Attempt $kv_attempt;`;
