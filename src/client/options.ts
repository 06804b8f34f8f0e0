import { checkNames, copyOfKey, shown } from "./arguments.ts";
import { clearTimeout, now, setTimeout, TIMER_MS_MAX } from "./timer.ts";
import { onAbort } from "./shared-signal.ts";

/** The client's settings. Only `endpoints` is required. Times are in milliseconds. */
export interface ClientOptions {
  /** `http://host:port` or `https://host:port` of nodes or of a proxy in front of them; `host:port` means http, or https with `ca` or `cert`. */
  readonly endpoints: readonly string[];
  /** CA certificates (PEM) to trust. With it, `http://` endpoints are refused. Default: the CAs that Node.js trusts. */
  readonly ca?: string | undefined;
  /** The client certificate (PEM), for endpoints that require one, and its private key. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** The user's bearer token, for a cluster that has users. */
  readonly token?: string | undefined;
  /** The timeout of one call, including all attempts and backoff. Default 5,000; with `sites`, 15,000. */
  readonly timeoutMs?: number;
  /**
   * The timeout of one attempt, so that a hung node leaves time to try another. Default: half of the call's remaining
   * time, at least 1,000, and all of it for the last endpoint. The node is given a slightly shorter timeout.
   */
  readonly attemptTimeoutMs?: number;
  /**
   * Maximum attempts per call. Failing over from an unreachable endpoint does not count. Does not apply to watches.
   * Default: 4 that reach a node. Once the client has been connected, only the timeout limits the others, so that a
   * call survives a proxy's restart.
   */
  readonly attemptsMax?: number;
  /** Upper limit of the first backoff. The limit doubles with each attempt, with full jitter. Default 50. */
  readonly backoffMs?: number;
  /** Maximum backoff. Default 1,000. */
  readonly backoffMaxMs?: number;
  /**
   * The retries that each call adds to the retry budget, which keeps retries below this share of all calls. The budget
   * also gains one retry per second. Watches do not use it. Default 0.1.
   */
  readonly retryRatio?: number;
  /** The size of the retry budget, for bursts such as a node failing with many calls in flight. Default 100. */
  readonly retryBurst?: number;
  /** How long a call may wait for the user's rate limit in addition to its timeout. Default 0. */
  readonly rateLimitWaitMs?: number;
  /** The pause before each probe of a failed endpoint; up to ten times as long after failed calls. Default 1,000. */
  readonly endpointRestMs?: number;
  /** How long connections are used before they are replaced, so that a change in DNS takes effect. Default 300,000. */
  readonly connectionAgeMaxMs?: number;
  /** Sends concurrent `get`, `put`, `delete` and `increment` calls together as batch requests. Default true. */
  readonly autoBatch?: boolean | undefined;
  /** Sends a call to the nearest endpoints that store its key, if the endpoints are cluster members. Default true. */
  readonly tokenAware?: boolean | undefined;
  /** Also uses the members that are not in `endpoints`, at the addresses that they report. Default false. */
  readonly discoverNodes?: boolean | undefined;
  /**
   * Applies the calls on each key in the order in which they were made, even if they are not awaited. With false,
   * concurrent writes of one key are all sent, and take effect in any order. Default true.
   */
  readonly ordered?: boolean | undefined;
  /**
   * Declares that no other client or earlier process has sent the `writeId` of an increment, unless the call says
   * `isRetry: true`. By default any such id may be a retry, which needs the replicas' write history.
   */
  readonly exclusiveWriteIds?: boolean | undefined;
  /**
   * Names the key in the messages of errors, and lets loggers see their `data.key`. Default false, because a key may be
   * a session id or a token.
   */
  readonly keysInErrors?: boolean | undefined;
  /**
   * Maximum concurrent calls per endpoint. Further calls are queued. Default: 64 connections, which carry up to 1,024
   * calls in batches.
   */
  readonly connectionsMax?: number;
  /**
   * Maximum bytes in flight per endpoint, counting only requests over 64 KiB. A single request may exceed it. Default 8
   * MiB.
   */
  readonly bytesInFlightMax?: number;
  /**
   * Maximum calls queued in the client; further calls fail with `overloaded`. Queueing does not count towards a call's
   * timeout, unless no endpoint responds at all for that long. Default 250,000, of about 3 KB each.
   */
  readonly waitingMax?: number;
  /** Maximum concurrent watches per endpoint, and separately lock waiters. Each uses a connection. Default 10,000, as a node allows. */
  readonly watchesMax?: number;
  /** Maximum size of a response body. Default 64 MiB. */
  readonly responseBytesMax?: number;
}

/** {@link ClientOptions}, where `endpoints` may also be one comma-separated string. */
export interface ClientSettings extends Omit<ClientOptions, "endpoints"> {
  readonly endpoints: string | readonly string[];
}

/** A site's endpoints, or these with its own credentials. Those that it omits are the client's. */
export type SiteSettings =
  | ClientSettings["endpoints"]
  | (Pick<ClientSettings, "endpoints"> & ClientCredentials);

/** The settings of a client that follows a failover between the two sites of a mirror. */
export interface TwoSiteSettings extends Omit<ClientOptions, "endpoints"> {
  /** Each bucket's calls go to the site that accepts its writes. Buckets without a mirror and `admin`, except `admin.bucket`, use the first. */
  readonly sites: readonly SiteSettings[];
}

/** The options with which a client and its endpoints authenticate each other. */
export type ClientCredentials = Pick<ClientOptions, "ca" | "cert" | "key" | "token">;

const FLAGS = {
  autoBatch: true,
  tokenAware: true,
  discoverNodes: false,
  ordered: true,
  exclusiveWriteIds: false,
  keysInErrors: false,
};
type Flags = Readonly<typeof FLAGS>;

type Unlimited = "endpoints" | "attemptTimeoutMs" | keyof Flags | keyof ClientCredentials;
export type ClientLimits = Required<Omit<ClientOptions, Unlimited>> &
  Flags & {
    readonly attemptTimeoutMs: number | undefined;
    /** Maximum calls in flight per endpoint, alone or in batches. */
    readonly callsMax: number;
    /** The user has set `attemptsMax`, so it also limits the attempts during an outage. */
    readonly isAttemptsMaxSet: boolean;
  };

const MiB = 1024 * 1024;
const COALESCED_CALLS_MAX = 1_024;
/** Outlasts the pause of a planned failover. */
const SITES_TIMEOUT_MS = 15_000;

const LIMITS: Required<Omit<ClientOptions, Unlimited>> = {
  timeoutMs: 5_000,
  attemptsMax: 4,
  backoffMs: 50,
  backoffMaxMs: 1_000,
  retryRatio: 0.1,
  retryBurst: 100,
  rateLimitWaitMs: 0,
  endpointRestMs: 1_000,
  connectionAgeMaxMs: 300_000,
  connectionsMax: 64,
  bytesInFlightMax: 8 * MiB,
  waitingMax: 250_000,
  watchesMax: 10_000,
  responseBytesMax: 64 * MiB,
};
const NAMES = [
  "endpoints",
  "sites",
  "ca",
  "cert",
  "key",
  "token",
  "attemptTimeoutMs",
  ...Object.keys(FLAGS),
  ...Object.keys(LIMITS),
];

/** @throws TypeError if an option is unknown, or a limit is not a number */
export function limitsOf(options: ClientSettings | TwoSiteSettings): ClientLimits {
  checkNames(options, NAMES);
  const values = new Map<string, unknown>(Object.entries(options));
  if (values.get("sites") !== undefined)
    values.set("timeoutMs", options.timeoutMs ?? SITES_TIMEOUT_MS);
  const limits = Object.entries({ ...LIMITS, attemptTimeoutMs: undefined }).map(([name, usual]) => {
    const value = values.get(name) ?? usual;
    // Settings often come from the environment.
    const number = typeof value === "string" && value.trim() !== "" ? Number(value) : value;
    if (number === usual || (typeof number === "number" && !Number.isNaN(number))) {
      return [name, number];
    }
    throw new TypeError(`the option ${name} takes a number, not ${shown(value)}`);
  });
  const numbers = Object.fromEntries(limits) as Omit<
    ClientLimits,
    keyof Flags | "callsMax" | "isAttemptsMaxSet"
  >;
  const flags = Object.fromEntries(
    Object.entries(FLAGS).map(([name, usual]) => [
      name,
      flagOf(name, options[name as keyof Flags] ?? usual),
    ]),
  ) as Flags;
  // A response limit that suits single values may be too low for the results of a batch.
  const autoBatch = flags.autoBatch && numbers.responseBytesMax >= MiB;
  // A program that sets `connectionsMax` relies on it to limit its concurrent calls.
  const isLimited = !autoBatch || (options.connectionsMax ?? undefined) !== undefined;
  const callsMax = isLimited ? numbers.connectionsMax : COALESCED_CALLS_MAX;
  const isAttemptsMaxSet = (options.attemptsMax ?? undefined) !== undefined;
  return { ...numbers, ...flags, autoBatch, callsMax, isAttemptsMaxSet };
}

function flagOf(name: string, value: unknown): boolean {
  if (value === true || value === "true") return true;
  if (value === false || value === "false") return false;
  throw new TypeError(`the option ${name} takes true or false, not ${shown(value)}`);
}

/** Every new connection reads them. Node.js also takes buffers and lists, which the caller may wipe afterwards. */
export function credentialsOf({ ca, cert, key, token }: ClientSettings): ClientCredentials {
  const copy = <T>(pem: T): T => (Array.isArray(pem) ? pem.map(copyOfKey) : copyOfKey(pem)) as T;
  return { ca: copy(ca), cert: copy(cert), key: copy(key), token };
}

export interface SiteAddress {
  readonly urls: readonly string[];
  readonly credentials: ClientCredentials;
}

/** @throws TypeError unless there are either endpoints or two sites */
export function sitesOf(options: ClientSettings | TwoSiteSettings): readonly SiteAddress[] {
  const addressOf = (site: ClientSettings): SiteAddress => ({
    urls: endpointsOf(site),
    credentials: credentialsOf(site),
  });
  const { sites, endpoints }: Partial<ClientSettings & TwoSiteSettings> = options ?? {};
  if (sites === undefined) return [addressOf(options as ClientSettings)];
  if (endpoints !== undefined) throw new TypeError("a client takes endpoints or sites, not both");
  if (!Array.isArray(sites) || sites.length !== 2) {
    const example = '["http://east:7080", "http://west:7080"]';
    throw new TypeError(`the option sites takes a list of two sites, such as ${example}`);
  }
  return sites.map((site: unknown) => {
    const isPlain = typeof site !== "object" || site === null || Array.isArray(site);
    const own = isPlain ? { endpoints: site } : site;
    checkNames(own, ["endpoints", "ca", "cert", "key", "token"]);
    return addressOf({ ...options, ...own } as ClientSettings);
  });
}

/** @throws TypeError unless the endpoints are strings or URLs */
function endpointsOf(options: ClientSettings | undefined): readonly string[] {
  const endpoints = options?.endpoints;
  const urls: unknown = typeof endpoints === "string" ? endpoints.split(",") : endpoints;
  if (!Array.isArray(urls)) {
    const example = 'new KvClient({ endpoints: "http://127.0.0.1:7080" })';
    const found = urls === undefined ? "" : `, not ${shown(urls)}`;
    throw new TypeError(`a client needs endpoints, as in ${example}${found}`);
  }
  return urls.map((url: unknown) => {
    if (typeof url === "string") return url.trim();
    if (url instanceof URL) return url.href;
    throw new TypeError(
      `an endpoint must be a string such as http://127.0.0.1:7080, not ${shown(url)}`,
    );
  });
}

/** Time, randomness and write ids, which tests replace. */
export interface ClientModules {
  /** Milliseconds on a monotonic clock. */
  readonly now: () => number;
  /** 0 ≤ x < 1. */
  readonly random: () => number;
  /** Resolves early when the signal aborts. */
  readonly sleep: (ms: number, signal: AbortSignal | undefined) => Promise<void>;
  readonly mintWriteId: () => string;
  /** Called when a node has told a call to pause for the user's rate limit. */
  readonly onRateLimited?: (pauseMs: number) => void;
  /** Messages do not start with the operation, bucket and key, because the caller shows these itself. */
  readonly plainErrors?: boolean;
}

export const MODULES: ClientModules = {
  now,
  random: () => Math.random(),
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      const timer = setTimeout(wake, Math.min(ms, TIMER_MS_MAX));
      if (signal?.aborted === true) wake();
      else if (signal !== undefined) onAbort(signal, wake);
    }),
  mintWriteId: () => crypto.randomUUID(),
};
