import dns from "node:dns";
import process from "node:process";
import { KvError } from "../../core/errors.ts";
import { HostLookups } from "../../core/host-lookups.ts";
import { CLUSTER_HEADER } from "../../core/node-routes.ts";
import type { ClientCredentials, ClientLimits, ClientModules } from "../options.ts";
import { clearTimeout, setTimeout } from "../timer.ts";
import { Activity } from "./activity.ts";
import { BatchPolicy } from "./batch-policy.ts";
import { CongestionWindow } from "./congestion-window.ts";
import { nearestOf, type Distance } from "./distance.ts";
import { parseEndpoint, parseEndpoints } from "./parse-endpoint.ts";
import { Pool } from "./pool.ts";

/** An endpoint may be a suspect and a witness for several others at once. */
const PROBE_CONNECTIONS_MAX = 4;
/** Connections are opened on demand, so this matters only when as many leases are renewed at the same moment. */
const PRIORITY_CONNECTIONS_MAX = 1_000;
/** The initial and minimum sizes of an endpoint's congestion windows, in requests, calls and bytes. */
const REQUESTS = { start: 16, min: 16 };
const CALLS = { start: 256, min: 16 };
const BYTES = { start: 2 * 1024 * 1024, min: 1 };
/** An endpoint that keeps failing is avoided for at most this many times `endpointRestMs`. */
const COOLDOWN_FACTOR_MAX = 10;
/** A partitioned node reports ready for about 3 s more, so its first probe waits this many times `endpointRestMs`. */
const PARTITION_FACTOR = 4;
/** Overloaded nodes miss quorums too. At this latency, the others cannot spare one for that long. */
const OVERLOADED_MS = 500;
/** When a connection breaks, no other that has been idle for this long is trusted. */
const TRUSTED_IDLE_MS_MAX = 1_000;
/** For a rate limit whose response names no time. */
const RATE_LIMITED_MS = 1_000;
/** Younger connections are not replaced, or every write to a read-only bucket would cost a handshake for each of them. */
const CONNECTION_AGE_MS_MIN = 1_000;

interface Pools {
  pool: Pool;
  /** A separate pool for long polls, so that they cannot use up the connections for other calls. */
  watchPool: Pool;
  /** For writes that wait for a lock, so that watches cannot keep a free lock from being acquired. */
  waiterPool: Pool;
  /** For lease renewals, releases and status requests, which must wait neither for long polls nor for a burst. */
  priorityPool: Pool;
  /** For health checks, which must not keep the process alive. */
  probePool: Pool;
  /** Idle between measurements even in a busy client, so its loss says nothing about other connections. */
  distancePool: Pool;
  /** When these pools were created. */
  connectedAt: number;
}

export interface Endpoint extends Pools {
  readonly url: string;
  readonly activity: Activity;
  distance: Distance | undefined;
  /** Why it is only a last resort, until it passes a probe or serves a call. */
  ejected: "failed" | "silent" | undefined;
  /** Whether it is in {@link EndpointSet.all}. A routing table may be older than that list. */
  isInUse: boolean;
  /** Other endpoints are preferred, and an ejected one is not probed, until this time. */
  cooldownUntil: number;
  /** The current cooldown; 0 if the endpoint has responded since it last failed. */
  cooldownMs: number;
  /** When it last rejected a request because of the user's rate limit. */
  rateLimitedAt: number;
  /** The end of that rejection's `Retry-After`. Each node has its own allowance, so others are preferred until then. */
  rateLimitedUntil: number;
  /** Limits on the requests in flight, on the calls that they carry, and on the bytes of the large ones. */
  readonly requests: CongestionWindow;
  readonly calls: CongestionWindow;
  readonly bytes: CongestionWindow;
  readonly batching: BatchPolicy;
}

/** A client's endpoints and their connection pools, used round-robin. */
export class EndpointSet {
  /** The configured endpoints. */
  readonly seeds: readonly Endpoint[];
  /** The headers of a request that any cluster may serve. */
  readonly authorization: Readonly<Record<string, string>>;
  #headers: Readonly<Record<string, string>>;
  #endpoints: readonly Endpoint[] = [];
  /** Also those of endpoints that are being verified, or are finishing their requests after their removal. */
  readonly #pools = new Set<Pool>();
  readonly #lookups = new HostLookups({
    resolve: (name, options, done) => dns.lookup(name, options, done),
    now: () => performance.now(),
    after: (ms, action) => {
      const timer = setTimeout(action, ms);
      return { cancel: () => clearTimeout(timer) };
    },
  });
  readonly #credentials: ClientCredentials;
  readonly #limits: ClientLimits;
  readonly #now: () => number;
  readonly #random: () => number;
  #next: number;
  #isClosed = false;
  #hasWarnedOfWatches = false;

  constructor(
    {
      urls,
      limits,
      credentials,
    }: { urls: readonly string[]; limits: ClientLimits; credentials: ClientCredentials },
    { now, random }: Pick<ClientModules, "now" | "random">,
  ) {
    if (urls.length === 0)
      throw new KvError(
        "option-invalid",
        "no endpoint is given: the option endpoints needs at least one URL, such as http://127.0.0.1:7080",
      );
    this.#limits = limits;
    this.#now = now;
    this.#random = random;
    this.#credentials = credentials;
    const { token } = credentials;
    this.authorization =
      token === undefined ? {} : { authorization: `Bearer ${checkedToken(token)}` };
    this.#headers = this.authorization;
    this.seeds = parseEndpoints(urls, credentials).map((url) => this.open(url));
    this.use(this.seeds);
    // Clients that start together must not all begin with the same node.
    this.#next = Math.floor(random() * urls.length);
  }

  /** The endpoints that get calls. The array is replaced when they change. */
  get all(): readonly Endpoint[] {
    return this.#endpoints;
  }

  /** The headers of every call. */
  get headers(): Readonly<Record<string, string>> {
    return this.#headers;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Names the cluster in each request, because a node of another cluster may take over any address at any time. */
  pin(cluster: string | undefined): void {
    this.#headers = { ...this.authorization, ...(cluster && { [CLUSTER_HEADER]: cluster }) };
  }

  /** Sends calls to these endpoints from now on; to the seeds if there are none. */
  use(wanted: readonly Endpoint[]): void {
    const endpoints = wanted.length === 0 ? this.seeds : wanted;
    if (endpoints.length === this.#endpoints.length && endpoints.every((it) => it.isInUse)) return;
    for (const endpoint of this.#endpoints) endpoint.isInUse = false;
    for (const endpoint of endpoints) endpoint.isInUse = true;
    this.#endpoints = endpoints;
  }

  /** Closes an endpoint from {@link open}. Its requests in flight may finish. */
  discard(endpoint: Endpoint): void {
    this.use(this.#endpoints.filter((other) => other !== endpoint));
    this.#closePools(endpoint);
  }

  /** Replaces the endpoint's connections, because its address may now lead elsewhere. Requests in flight may finish. */
  reconnect(endpoint: Endpoint): void {
    const isYoung = this.#now() - endpoint.connectedAt < CONNECTION_AGE_MS_MIN;
    if (isYoung || !endpoint.isInUse || this.#isClosed) return;
    this.#closePools(endpoint);
    Object.assign(endpoint, this.#openPools(endpoint.url));
  }

  #closePools(endpoint: Endpoint): void {
    for (const pool of poolsOf(endpoint)) pool.close(() => this.#pools.delete(pool));
  }

  /**
   * A NAT or firewall that has forgotten one connection has probably forgotten those to all endpoints, and each would
   * cost an attempt. Those that have worked late in the lost request's wait stay, so a busy client keeps its connections.
   */
  readonly #closeUntrusted = (waitedMs: number): void => {
    for (const pool of this.#pools) pool.closeIdle(Math.min(waitedMs / 2, TRUSTED_IDLE_MS_MAX));
  };

  readonly #warnOfWatches = (): void => {
    if (this.#hasWarnedOfWatches) return;
    this.#hasWarnedOfWatches = true;
    const warning = `more than ${this.#limits.watchesMax} watches or lock waiters use one endpoint (watchesMax), so the others learn of changes late: raise that option, or follow a prefix with changes()`;
    process.emitWarning(warning, { code: "QUORATE_WATCHES_MAX" });
  };

  /** Prefers endpoints that this call has not tried, and among those the ones that are not in cooldown or rate-limited. */
  pick(tried: ReadonlySet<Endpoint>): Endpoint {
    return this.#select(this.#best(tried, () => true) as Endpoint);
  }

  /**
   * Like {@link pick}, but only returns an endpoint with capacity for a request of this size.
   * @param route returns the endpoints of which to prefer the nearest; only a first attempt that need not wait calls it
   * @returns undefined if the call should wait, because only endpoints in cooldown, or none, have capacity
   */
  pickFree(
    tried: ReadonlySet<Endpoint>,
    bytes: number,
    route: () => readonly Endpoint[] | undefined,
  ): Endpoint | undefined {
    const isFree = (endpoint: Endpoint): boolean =>
      endpoint.requests.hasCapacity(1) &&
      endpoint.calls.hasCapacity(1) &&
      endpoint.bytes.hasCapacity(bytes);
    const best = this.#best(tried, () => true) as Endpoint;
    const isAvailable = (endpoint: Endpoint): boolean =>
      isFree(endpoint) &&
      !this.#isCoolingDown(endpoint) &&
      (this.#limitedMs(endpoint) === 0 || this.#limitedMs(best) > 0);
    const free = isFree(best) ? best : this.#best(tried, isAvailable);
    if (free === undefined) return undefined;
    const preferred = (tried.size === 0 ? route() : undefined)?.filter(
      (endpoint) => isAvailable(endpoint) && endpoint.isInUse,
    );
    if (preferred === undefined) return this.#select(free);
    const nearest = nearestOf(preferred);
    // Round-robin is more even than chance.
    if (nearest.length === this.#endpoints.length) return this.#select(free);
    return this.#select(nearest[Math.floor(this.#random() * nearest.length)] ?? free);
  }

  /** The eligible endpoint of the best rank; of several, the next in round-robin order. */
  #best(
    tried: ReadonlySet<Endpoint>,
    isEligible: (endpoint: Endpoint) => boolean,
  ): Endpoint | undefined {
    const { length } = this.#endpoints;
    let best: Endpoint | undefined;
    let bestRank = Infinity;
    for (let step = 0; step < length && bestRank > 0; step++) {
      const endpoint = this.#endpoints[(this.#next + step) % length] as Endpoint;
      const rank = 2 * this.#healthRank(endpoint, tried) + (this.#limitedMs(endpoint) > 0 ? 1 : 0);
      if (rank >= bestRank || !isEligible(endpoint)) continue;
      best = endpoint;
      bestRank = rank;
    }
    return best;
  }

  #healthRank(endpoint: Endpoint, tried: ReadonlySet<Endpoint>): number {
    return (tried.has(endpoint) ? 2 : 0) + (this.#isCoolingDown(endpoint) ? 1 : 0);
  }

  #limitedMs({ rateLimitedUntil }: Endpoint): number {
    return rateLimitedUntil === 0 ? 0 : Math.max(0, rateLimitedUntil - this.#now());
  }

  /** The time until {@link pick} returns an endpoint that is not rate-limited. */
  rateLimitedMs(tried: ReadonlySet<Endpoint>): number {
    const ranks = this.#endpoints.map((endpoint) => this.#healthRank(endpoint, tried));
    const bestRank = Math.min(...ranks);
    const candidates = this.#endpoints.filter((_, at) => ranks[at] === bestRank);
    return Math.min(...candidates.map((endpoint) => this.#limitedMs(endpoint)));
  }

  #select(endpoint: Endpoint): Endpoint {
    this.#next = (this.#next + 1) % this.#endpoints.length;
    // An endpoint may pass a probe and still fail calls, so other calls keep avoiding it until this one has a response.
    if (endpoint.cooldownMs > 0) this.#coolDown(endpoint, endpoint.cooldownMs * 2);
    return endpoint;
  }

  #isCoolingDown(endpoint: Endpoint): boolean {
    return endpoint.ejected !== undefined || this.#hasCooldownLeft(endpoint);
  }

  #hasCooldownLeft({ cooldownUntil }: Endpoint): boolean {
    return cooldownUntil > 0 && cooldownUntil > this.#now();
  }

  /** The endpoints that are silent, or have just failed a call or a probe. */
  get coolingDown(): readonly Endpoint[] {
    return this.#endpoints.filter(
      (each) => each.ejected === "silent" || this.#hasCooldownLeft(each),
    );
  }

  /** Whether an endpoint that is not ejected is left for this call. */
  hasAlternative(tried: ReadonlySet<Endpoint>): boolean {
    return this.#endpoints.some((each) => each.ejected === undefined && !tried.has(each));
  }

  /** How many this call has not tried yet. */
  untried(tried: ReadonlySet<Endpoint>): number {
    return this.#endpoints.filter((endpoint) => !tried.has(endpoint)).length;
  }

  named(url: string): Endpoint {
    const wanted = parseEndpoint(url, this.#credentials);
    const endpoint = [...this.seeds, ...this.#endpoints].find((each) => each.url === wanted);
    if (endpoint === undefined) {
      throw new KvError("option-invalid", `'${wanted}' is not an endpoint of this client`);
    }
    return endpoint;
  }

  /** @param waitMs how long the endpoint has asked to be left alone */
  failed(endpoint: Endpoint, waitMs = 0): void {
    endpoint.ejected ??= "failed";
    this.#coolDown(endpoint, Math.max(endpoint.cooldownMs, waitMs));
  }

  /** The node reaches too few replicas. Unless other endpoints fail too or are slow, it is probably partitioned. */
  lacksQuorum(endpoint: Endpoint): void {
    const isAlone = this.#endpoints.every(
      (each) => each === endpoint || (!each.ejected && each.activity.latencyMs < OVERLOADED_MS),
    );
    this.failed(endpoint, isAlone ? PARTITION_FACTOR * this.#limits.endpointRestMs : 0);
  }

  wentSilent(endpoint: Endpoint): void {
    endpoint.ejected = "silent";
    this.failed(endpoint);
    for (const pool of poolsOf(endpoint)) pool.closeIdle(0);
  }

  isProbeDue(endpoint: Endpoint): boolean {
    return endpoint.ejected !== undefined && !this.#hasCooldownLeft(endpoint);
  }

  probed(endpoint: Endpoint, { isReady }: { readonly isReady: boolean }): void {
    // A call that has ended there meanwhile is better evidence.
    if (!this.isProbeDue(endpoint)) return;
    if (isReady) endpoint.ejected = undefined;
    else endpoint.cooldownUntil = this.#now() + this.#limits.endpointRestMs;
  }

  rateLimited(endpoint: Endpoint, retryAfterMs: number = RATE_LIMITED_MS): void {
    endpoint.rateLimitedAt = this.#now();
    endpoint.rateLimitedUntil = endpoint.rateLimitedAt + retryAfterMs;
  }

  responded(endpoint: Endpoint): void {
    endpoint.ejected = undefined;
    endpoint.cooldownMs = 0;
    endpoint.cooldownUntil = 0;
  }

  #coolDown(endpoint: Endpoint, ms: number): void {
    const { endpointRestMs } = this.#limits;
    endpoint.cooldownMs = Math.min(
      Math.max(ms, endpointRestMs),
      endpointRestMs * COOLDOWN_FACTOR_MAX,
    );
    endpoint.cooldownUntil = this.#now() + endpoint.cooldownMs;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#pools].map((pool) => pool.destroy()));
  }

  /** Opens an endpoint that gets no calls until it is passed to {@link use}. */
  open(url: string): Endpoint {
    const { connectionsMax, callsMax, bytesInFlightMax } = this.#limits;
    return {
      url,
      ...this.#openPools(url),
      activity: new Activity(),
      distance: undefined,
      ejected: undefined,
      isInUse: false,
      cooldownUntil: 0,
      cooldownMs: 0,
      rateLimitedAt: -Infinity,
      rateLimitedUntil: 0,
      requests: new CongestionWindow({ ...REQUESTS, max: connectionsMax }),
      calls: new CongestionWindow({ ...CALLS, max: callsMax }),
      bytes: new CongestionWindow({ ...BYTES, max: bytesInFlightMax }),
      batching: new BatchPolicy(this.#now),
    };
  }

  #openPools(url: string): Pools {
    const { token: _, ...tls } = this.#credentials;
    const { responseBytesMax } = this.#limits;
    const poolOf = (
      connectionsMax: number,
      { isBackground = false, onBroken = this.#closeUntrusted, holdsLongPolls = false } = {},
    ): Pool => {
      const pool = new Pool(
        { url, tls, responseBytesMax, connectionsMax, isBackground },
        {
          lookups: this.#lookups,
          onBroken,
          onFull: holdsLongPolls ? this.#warnOfWatches : undefined,
        },
      );
      this.#pools.add(pool);
      return pool;
    };
    const { connectionsMax, watchesMax } = this.#limits;
    return {
      pool: poolOf(connectionsMax),
      watchPool: poolOf(watchesMax, { holdsLongPolls: true }),
      waiterPool: poolOf(watchesMax, { holdsLongPolls: true }),
      priorityPool: poolOf(PRIORITY_CONNECTIONS_MAX),
      probePool: poolOf(PROBE_CONNECTIONS_MAX, { isBackground: true }),
      distancePool: poolOf(1, { isBackground: true, onBroken: () => {} }),
      connectedAt: this.#now(),
    };
  }
}

function poolsOf(pools: Pools): readonly Pool[] {
  const { pool, watchPool, waiterPool, priorityPool, probePool, distancePool } = pools;
  return [pool, watchPool, waiterPool, priorityPool, probePool, distancePool];
}

/** The token is sent in a header, which takes only some characters. */
function checkedToken(token: string): string {
  if (/^[\w.~+/-]+=*$/.test(token)) return token;
  throw new KvError(
    "option-invalid",
    "the token has characters that are not allowed: it may contain only letters, digits and the characters - . _ ~ + / =",
  );
}
