import { dnsSteps, hasNamedGroups, hasThirdNode, resolvesPerRequest } from "./nginx-upstreams.ts";
import { duration, isName, type ProxySettings } from "./settings.ts";
import { SHORT_QUEUES, surgeLimitOf, type SurgeLimit } from "./surge-limit.ts";

/** A named location that sends the request to a node. */
interface Attempt {
  readonly name: string;
  readonly target: "first" | "second" | "third";
  readonly directives: readonly string[];
  /** The `error_page` directives. By default a failure is final. */
  readonly onFailure?: readonly string[];
  readonly isThird?: boolean;
}

const FINAL = ["error_page 502 504 /problem;", "error_page 500 =502 /problem;"];

export function nginxAttempts(settings: ProxySettings): string {
  const hasNames = settings.nodes.some(isName);
  const longTimeout = `proxy_read_timeout ${duration(settings.longReadTimeoutMs)};`;
  const at = (attempt: Attempt): string => locationsOf(attempt, settings);
  const surgeLimit = surgeLimitOf(settings, "nginx");
  const limit = [
    `limit_conn kv_requests ${surgeLimit.requestsMax};`,
    "error_page 418 = @$kv_queue;",
  ];
  const first = (
    name: string,
    directives: readonly string[],
    onFailure: readonly string[] = FINAL,
  ): string => at({ name, target: "first", directives: [...limit, ...directives], onFailure });
  const retry = (suffix: string): readonly string[] => [
    ...(hasNamedGroups(settings)
      ? [`error_page 502 504 = @again${suffix};`, `error_page 503 = "@\${kv_after_503}${suffix}";`]
      : [`error_page 502 503 504 = @again${suffix};`]),
    "proxy_intercept_errors on;",
  ];
  return `        # ---- first attempt ---------------------------------------------------------------------------
${resolvesPerRequest(settings) ? WITHOUT_GROUPS : WITH_GROUPS}
        #
        # A request is retried after no response, a 503 (starting, draining, isolated) or a 504 (partitioned, but not
        # yet detected). Any other response is final, including 429 and 507.
        # proxy_pass without a path passes the raw one on. Named locations keep method, path and body.

        # A write ends with its client: nginx closes the connection, so that a hung node drops the write when it resumes.
        ${first("write", [], retry(""))}
        # A read outlasts its client, because only a timeout makes nginx mark a hung node as down.
        ${first("read", ["proxy_ignore_client_abort on;"], retry(""))}
        ${first("long", [longTimeout], retry("_long"))}
        # A batch without a write id gets one attempt. Only an address that cannot be reached is skipped.
        ${first("once", [longTimeout, "proxy_next_upstream error;"])}
        # A request beyond limit_conn waits here, and passes at a steady rate. A surge fills the queue, and its excess gets 429.
        # So does a request that would wait for most of its ?timeout=: if its client gave up, the outcome would be unknown.
        ${queues(surgeLimit)}

        # ---- second attempt --------------------------------------------------------------------------${hasNames ? EVERY_ADDRESS : ""}
        ${retries("", [], settings).map(at).join("\n        ")}
        ${retries("_long", [longTimeout], settings).map(at).join("\n        ")}

        # ---- third attempt ---------------------------------------------------------------------------
        ${thirdAttempts("", [], settings).map(at).join("\n        ")}
        ${thirdAttempts("_long", [longTimeout], settings).map(at).join("\n        ")}`;
}

/** They share one zone, and so one queue. Each admits a request only while that is shorter than its `burst`. */
function queues({ queueMax, dequeuedPerSecond }: SurgeLimit): string {
  const short = SHORT_QUEUES.map(({ name, waitMs }) => ({
    name,
    length: Math.ceil((dequeuedPerSecond * waitMs) / 1_000),
  }));
  return [{ name: "queue", length: queueMax }, ...short]
    .map(
      ({ name, length }) => `location @${name} {
            limit_req zone=kv_queue burst=${length};
            limit_req_status 429;
            error_page 429 /problem;
            root /dev/null;
            try_files /none @$kv_handler;
        }`,
    )
    .join("\n        ");
}

function retries(
  suffix: string,
  timeout: readonly string[],
  settings: ProxySettings,
): readonly Attempt[] {
  const third = hasThirdNode(settings) ? `"@\${kv_after_retry}${suffix}"` : `@back${suffix}`;
  const again: Attempt = {
    name: `again${suffix}`,
    target: "second",
    directives: [
      ...timeout,
      "if ($kv_is_over_budget) { return 504; }",
      "set $kv_attempt $kv_attempt_again;",
      "limit_req zone=kv_retries burst=200 nodelay;",
      ...(settings.nodes.some(isName) ? everyAddress(settings) : []),
    ],
    onFailure: [`error_page 502 504 = ${third};`, "error_page 500 =502 /problem;"],
  };
  const refused: Attempt = {
    name: `refused${suffix}`,
    target: "second",
    directives: timeout,
    onFailure: [
      `error_page 502 = @again${suffix};`,
      `error_page 504 = @back${suffix};`,
      "error_page 500 =502 /problem;",
    ],
  };
  return hasNamedGroups(settings) ? [refused, again] : [again];
}

function thirdAttempts(
  suffix: string,
  timeout: readonly string[],
  settings: ProxySettings,
): readonly Attempt[] {
  const back: Attempt = {
    name: `back${suffix}`,
    target: "first",
    directives: [...BACK, ...timeout],
    isThird: true,
  };
  const last: Attempt = {
    name: `last${suffix}`,
    // The first group has the third node, and skips the first one if that cannot be reached.
    target: resolvesPerRequest(settings) ? "third" : "first",
    directives: [...LAST, ...timeout, ...everyAddress(settings)],
    isThird: true,
  };
  return hasThirdNode(settings) ? [back, last] : [back];
}

function everyAddress({ readTimeoutMs }: ProxySettings): readonly string[] {
  return [
    "proxy_next_upstream error timeout;",
    `proxy_next_upstream_timeout ${duration(readTimeoutMs - 100)};`,
  ];
}

const BACK = [
  "# If the first node responded and the second did not, the second is the one that has failed.",
  "if ($kv_final_status = 502) { return 502; }",
  "if ($kv_final_status = 504) { return 504; }",
  "set $kv_attempt $kv_attempt_back;",
];

const LAST = [
  "# Two nodes have failed, but a third may be enough for the request's quorum.",
  "set $kv_attempt $kv_attempt_last;",
];

/** One location for each DNS server. Each passes a 502 on to the next, which tries only if no node was contacted. */
function locationsOf(
  { name, target, directives, onFailure = FINAL, isThird = false }: Attempt,
  settings: ProxySettings,
): string {
  const scheme = settings.upstreamTls === undefined ? "http" : "https";
  const upstream = resolvesPerRequest(settings) ? `$kv_${target}` : `${target}_$kv_node`;
  const nameAt = (step: number): string => (step === 0 ? name : `${name}_dns${step + 1}`);
  // A third attempt has one location, which queries all servers, because nginx allows a request only ten redirects.
  const steps = isThird ? [[]] : dnsSteps(settings);
  const locations = steps.map((dns, step, { length }): string => {
    const lines = [
      ...(step === 0 ? [] : ['if ($upstream_status ~ "[0-9]$") { return 502; }']),
      ...dns,
      ...directives,
      ...(step === length - 1 ? [] : [`error_page 502 = @${nameAt(step + 1)};`]),
      ...onFailure,
      `proxy_pass ${scheme}://${upstream};`,
    ];
    return `location @${nameAt(step)} {\n            ${lines.join("\n            ")}\n        }`;
  });
  return locations.join("\n        ");
}

const WITH_GROUPS = `        # A request picks a group first_kvN at random, and of its two nodes the one with fewer open requests. So a node
        # that hangs gets no more requests long before the first of them times out. The retry goes to second_kvN, a
        # third node. One group could not guarantee a different node: it does not know where the first attempt went.
        #
        # An attempt without a response marks its node as down in that group for 15 s. Marks can be stale, as in a
        # rolling restart, so both nodes are listed again as backups, which are never marked.`;

const WITHOUT_GROUPS = `        # A request picks a node at random. Its first attempt goes to $kv_first, and its retries to $kv_second and $kv_third.
        # With several DNS servers, an attempt whose name did not resolve continues in the location of the next.`;

const EVERY_ADDRESS = `
        # A name may have addresses on which its node does not listen, so this attempt goes on to the next address
        # after a failed connection. It ends after a node that hangs, because the read timeout is the longer one.
        # nginx never resends a POST or PATCH of which it has sent a byte. It does resend a PUT or DELETE, so
        # these always carry KV-Attempt: 2 in @again.`;
