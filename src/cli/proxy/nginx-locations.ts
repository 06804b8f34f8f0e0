import { nginxAttempts } from "./nginx-attempts.ts";
import type { ProxySettings } from "./settings.ts";

/**
 * nginx has no setting that leaves the request line out of an error. But it puts the server's name first, and truncates
 * the line at 2,048 bytes (OpenResty at 4,096). A parameter must be shorter than 4,096 bytes.
 */
const SERVER_NAME = "quorate".padEnd(4_050);

/** Routing, retries and nginx's own errors: the body of the `server` block. */
export function nginxLocations(settings: ProxySettings): string {
  return String.raw`        # Keeps keys out of the error log: nginx quotes the request after this name, and truncates long lines.
        server_name "${SERVER_NAME}";
        merge_slashes off; # a//b and a/b are different keys

        recursive_error_pages on; # a retry may end in a problem document
        error_page 400 404 405 413 414 502 504 /problem;
        error_page 494 =431 /problem; # nginx's number for headers that are too large
        error_page 497 501 505 =400 /problem; # plain HTTP on a TLS port; an unknown transfer encoding or HTTP version
        error_page 500 =502 /problem;
        error_page 418 = @$kv_entry; # never sent to a client: it jumps to the named locations

        location ~ ^/v1/((kv|kv64|changes|history|errors)/|(batch|transaction(/read)?)$) {
            set $kv_attempt $kv_attempt_first;
            if ($request_uri ~ "#") { return 400; } # nginx ends the target there, a node might not
            # A node receives the raw target, and /metrics/%2e%2e/v1/kv/b/k also matches this location.
            if ($request_uri !~ "^/v1/((kv|kv64|changes|history|errors)/|(batch|transaction(/read)?)(\?|$))") { return 404; }
            # ?explain, however it is escaped, is for operators, who query a node directly.
            if ($args ~* "(^|&)(e|%65)(x|%78)(p|%70)(l|%6c)(a|%61)(i|%69)(n|%6e)(=|&|$)") { return 404; }
            if ($kv_purge) { return 404; }
            return 418;
        }

        # An attempt cannot tell nginx's 400, 413 or 500 from a node's, so a body that can cause one is read here first.
        # "mirror" reads it as a side effect. nginx then finds no file to serve, which leads on to the attempt.
        location @body {
            mirror /healthz;
            root /dev/null/$server_name; # an error would quote the path, which ends with the key
            log_not_found off;
            error_page 404 405 = @$kv_handler;
            error_page 400 413 /problem;
            error_page 500 =502 /problem;
        }

        # The other site of a mirror reads here. The routes that manage mirrors are for operators.
        location /v1/mirrors {
            set $kv_attempt $kv_attempt_first;
            if ($kv_replication = "") { return 404; }
            return 418;
        }

        location / {
            return 404;
        }

        location = /healthz {
            access_log off;
            default_type text/plain;
            return 200 "nginx is up\n";
        }

${nginxAttempts(settings)}

${PROBLEM_LOCATIONS}`;
}

const PROBLEM_LOCATIONS = String.raw`        # ---- nginx's own errors, as problem documents (docs/errors.md) -------------------------------
        location = /problem {
            internal;
            default_type application/problem+json;
            add_header Allow $problem_allow always;
            add_header Retry-After $problem_retry_after always;
            add_header KV-Request-Id $kv_request_id always;
            add_header KV-Write-Id $problem_write_id always;
            # Any origin may read these errors. They contain no data, and nginx does not know the nodes' --cors-origins.
            add_header Access-Control-Allow-Origin $http_origin always;
            add_header Access-Control-Allow-Credentials true always;
            add_header Access-Control-Expose-Headers "Allow, KV-Request-Id, KV-Write-Id, Retry-After" always;
            add_header Vary Origin always;
            set $problem '{$problem_kind,"status":$status,"instance":"$kv_request_id",$problem_write_id_member$problem_outcome}';
            if ($problem_is_event) {
                error_page 418 =200 /problem-event;
                return 418;
            }
            return 200 '$problem\n';
        }

        # A stream's error is an event with status 200, because any other status closes an EventSource permanently.
        # So does a failed CORS check.
        location = /problem-event {
            internal;
            default_type text/event-stream;
            add_header Cache-Control no-store;
            add_header Access-Control-Allow-Origin $http_origin;
            add_header Access-Control-Allow-Credentials true;
            add_header KV-Request-Id $kv_request_id;
            return 200 'retry: 1000\nid: $http_last_event_id\nevent: problem\ndata: $problem\n\n';
        }`;
