import { resolvesPerRequest } from "./nginx-upstreams.ts";
import { duration, isName, type ProxySettings } from "./settings.ts";

/** Routing, retries and nginx's own errors: the body of the `server` block. */
export function nginxLocations(settings: ProxySettings): string {
  const first = proxyPass("first", settings);
  const longTimeout = longTimeoutOf(settings);
  return String.raw`        merge_slashes off; # a//b and a/b are different keys

        recursive_error_pages on; # a retry may end in a problem document
        error_page 400 404 405 413 414 502 504 /problem;
        error_page 494 =431 /problem; # nginx's number for headers that are too large
        error_page 497 501 505 =400 /problem; # plain HTTP on a TLS port; an unknown transfer encoding or HTTP version
        error_page 500 =502 /problem;
        error_page 418 = @$kv_handler; # never sent to a client: it jumps to the named locations

        location ~ ^/v1/((kv|kv64|changes|errors)/|(batch|transaction(/read)?)$) {
            set $kv_attempt $kv_attempt_first;
            if ($request_uri ~ "#") { return 400; } # nginx ends the target there, a node might not
            # A node receives the raw target, and /metrics/%2e%2e/v1/kv/b/k also matches this location.
            if ($request_uri !~ "^/v1/((kv|kv64|changes|errors)/|(batch|transaction(/read)?)(\?|$))") { return 404; }
            # ?explain, however it is escaped, is for operators, who query a node directly.
            if ($args ~* "(^|&)(e|%65)(x|%78)(p|%70)(l|%6c)(a|%61)(i|%69)(n|%6e)(=|&|$)") { return 404; }
            if ($kv_handler = malformed) { return 400; }
            if ($kv_handler != once) { return 418; }
            # A batch without a write id gets one attempt. Only an address that cannot be reached is skipped.
            proxy_next_upstream error;
            ${longTimeout}
            ${first}
        }

        # The other site of a mirror reads here. The routes that manage mirrors are for operators.
        location /v1/mirrors {
            set $kv_attempt $kv_attempt_first;
            if ($kv_replication = "") { return 404; }
            if ($kv_handler = malformed) { return 400; }
            return 418;
        }

        location / { return 404; }

        location = /healthz {
            access_log off;
            default_type text/plain;
            return 200 "nginx is up\n";
        }

${firstAttempt(settings)}

${secondAttempt(settings)}

${PROBLEM_LOCATIONS}`;
}

function proxyPass(attempt: "first" | "second", settings: ProxySettings): string {
  const scheme = settings.upstreamTls === undefined ? "http" : "https";
  const target = resolvesPerRequest(settings) ? `$kv_${attempt}` : `${attempt}_$kv_node`;
  return `proxy_pass ${scheme}://${target};`;
}

function longTimeoutOf({ longReadTimeoutMs }: ProxySettings): string {
  return `proxy_read_timeout ${duration(longReadTimeoutMs)};`;
}

const WITH_GROUPS = `        # A request picks a node at random. Its first attempt goes to the group first_kvN (that node and a backup),
        # and its retry to second_kvN (a third node). So the retry reaches a different node even if nginx's marks
        # are stale, as in a rolling restart. One group could not guarantee that: all requests share its round robin.
        #
        # Three failures within 5 s mark a node as down for 5 s. A failure is an attempt without a response, or a
        # write rejected with 503. Backups and second groups are never marked, so there is always a node to try.
        #
        # proxy_pass without a path passes the raw one on. Named locations keep method, path and body.
        # An error_page here replaces the server's list, hence the repeated lines.

        # A 503 proves that the write was not applied, and that another node may succeed: this one is isolated,
        # starting or draining, or its clock is unsafe. Any other response from a node is final, including 429,
        # 504 and 507: the node knows best what happened. "non_idempotent" retries PATCH and POST too; it must never
        # be combined with "error" or "timeout", or an increment would be resent without KV-Attempt: 2.`;

const WITHOUT_GROUPS = `        # A request picks a node at random. Its first attempt goes to $kv_first, and its retry to $kv_second.
        # proxy_pass without a path passes the raw one on. Named locations keep method, path and body.

        # Without a group, only @again can take a write that was rejected with 503 to another node. It then gets a
        # node's 504 too, which is safe, because the retry has the same write id and KV-Attempt: 2.`;

function firstAttempt(settings: ProxySettings): string {
  const first = proxyPass("first", settings);
  const longTimeout = longTimeoutOf(settings);
  const read = (retry: string): string => `proxy_intercept_errors on;
            error_page 502 503 504 = ${retry};
            ${first}`;
  const writeToGroup = (retry: string): string => `error_page 400 413 /problem;
            error_page 500 =502 /problem;
            error_page 502 504 = ${retry};
            proxy_next_upstream http_503 non_idempotent;
            ${first}`;
  const [scheme, write] = resolvesPerRequest(settings)
    ? [WITHOUT_GROUPS, read]
    : [WITH_GROUPS, writeToGroup];
  return `        # ---- first attempt ---------------------------------------------------------------------------
${scheme}
        location @write {
            ${write("@again")}
        }
        location @write_long {
            ${longTimeout}
            ${write("@again_long")}
        }

        # A read is also retried on another node after a 503 (starting, draining, partitioned from the other
        # replicas) or a 504 (partitioned, but not yet detected). The second response is final.
        # When a node hangs, a client may give up just before nginx does. For a read nginx keeps waiting, because
        # only then does it see the failure and mark the node as down, for writes too. A write is aborted with
        # its client, because the retry would arrive long after the client has moved on.
        location @read {
            proxy_ignore_client_abort on;
            ${read("@again")}
        }
        location @read_long {
            ${longTimeout}
            ${read("@again_long")}
        }
        # Retried like a write, so that a batch that is marked as read-only but writes is not applied twice.
        location @read_batch {
            proxy_ignore_client_abort on;
            ${write("@again")}
        }`;
}

function secondAttempt(settings: ProxySettings): string {
  const hasNames = settings.nodes.some(isName);
  const directives = [
    "set $kv_attempt $kv_attempt_again;",
    ...(hasNames
      ? [
          "proxy_next_upstream error timeout;",
          `proxy_next_upstream_timeout ${duration(settings.readTimeoutMs - 100)};`,
        ]
      : []),
    proxyPass("second", settings),
  ].join("\n            ");
  return `        # ---- second attempt --------------------------------------------------------------------------${hasNames ? EVERY_ADDRESS : ""}
        location @again {
            ${directives}
        }
        location @again_long {
            ${longTimeoutOf(settings)}
            ${directives}
        }`;
}

const EVERY_ADDRESS = `
        # A name may have addresses on which its node does not listen, so this attempt goes on to the next address
        # after a failed connection. It ends after a node that hangs, because the read timeout is the longer one.
        # nginx never resends a POST or PATCH of which it has sent a byte. It does resend a PUT or DELETE, so
        # these always carry KV-Attempt: 2 here.`;

const PROBLEM_LOCATIONS = String.raw`        # ---- nginx's own errors, as problem documents (docs/errors.md) -------------------------------
        location = /problem {
            internal;
            default_type application/problem+json;
            add_header Allow $problem_allow always;
            add_header KV-Request-Id $kv_request_id always;
            add_header KV-Write-Id $problem_write_id always;
            set $problem '{$problem_kind,"status":$status,"instance":"$kv_request_id",$problem_write_id_member$problem_outcome}';
            if ($problem_is_event) {
                error_page 418 =200 /problem-event;
                return 418;
            }
            return 200 '$problem\n';
        }

        # A stream's error is an event with status 200, because any other status closes an EventSource permanently.
        # Any origin may read this: it contains no data, and a failed CORS check also closes an EventSource permanently.
        location = /problem-event {
            internal;
            default_type text/event-stream;
            add_header Cache-Control no-store;
            add_header Access-Control-Allow-Origin $http_origin;
            add_header Access-Control-Allow-Credentials true;
            add_header KV-Request-Id $kv_request_id;
            return 200 'retry: 1000\nid: $http_last_event_id\nevent: problem\ndata: $problem\n\n';
        }`;
