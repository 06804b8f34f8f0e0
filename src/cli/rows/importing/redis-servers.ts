import { isIP } from "node:net";
import { checkServerIdentity, type ConnectionOptions, type SecureContext } from "node:tls";
import type { Redis } from "ioredis";
import { messageOf } from "../../../core/errors.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import { malformed } from "../row.ts";
import type { RedisUrl } from "./redis-url.ts";

const SLOTS = 16_384;
/** For a connection, and for the next bytes of a response. */
const TIMEOUT_MS = 30_000;
/** A server may close idle connections, and one is idle while another primary is scanned. */
const PING_MS = 1_000;

/** How to reach one server. */
interface Access extends RedisUrl {
  /** The URL's host. A cluster may announce the server under another. */
  readonly namedHost: string;
  /** Has the client certificate. */
  readonly secureContext: SecureContext | undefined;
}

/** One connection to one server. It never reconnects, because a cursor is not valid after a restart or a failover. */
export class RedisServer implements Disposable {
  readonly name: string;
  /** Whether reading a key leaves its place in the eviction order unchanged. */
  isNoTouch = false;
  readonly #isTls: boolean;
  readonly #redis: Redis;
  readonly #signal: AbortSignal;
  readonly #pings: NodeJS.Timeout;
  readonly #close = (): void => this.#redis.disconnect();
  /** Commands fail only with "Connection is closed", without the reason. */
  #lastError: unknown;

  private constructor({ host, port, isTls }: Access, redis: Redis, signal: AbortSignal) {
    this.name = `${isIP(host) === 6 ? `[${host}]` : host}:${port}`;
    this.#isTls = isTls;
    this.#redis = redis.on("error", (error) => void (this.#lastError = error));
    this.#signal = signal;
    this.#pings = setInterval(() => void redis.ping().catch(() => undefined), PING_MS);
    signal.addEventListener("abort", this.#close);
  }

  static async open(target: Access, signal: AbortSignal): Promise<RedisServer> {
    const { host, port, isTls, username, password, database = 0 } = target;
    const { default: ioredis } = await import("ioredis");
    const redis = new ioredis.Redis({
      host,
      port,
      ...(isTls && { tls: tlsOptionsOf(target) }),
      // Servers before Redis 6, and many proxies, know no other.
      protocol: 2,
      lazyConnect: true,
      retryStrategy: null,
      enableReadyCheck: false,
      disableClientInfo: true,
      connectTimeout: TIMEOUT_MS,
      socketTimeout: TIMEOUT_MS,
    });
    using stack = new DisposableStack();
    const server = stack.use(new RedisServer(target, redis, signal));
    await server.run(() => redis.connect());
    // Not as options: ioredis goes on if these fail, and would then read database 0.
    if (password !== "")
      await server.run(() => redis.call("AUTH", ...(username ? [username] : []), password));
    if (database !== 0) await server.run(() => redis.select(database));
    // Servers before Redis 7.2 refuse it, and so does a user's ACL that lacks it.
    server.isNoTouch = await server.run(() =>
      redis.call("CLIENT", "NO-TOUCH", "ON").then(
        () => true,
        (error: unknown) => (isErrorResponse(error) ? false : Promise.reject(error)),
      ),
    );
    stack.move();
    return server;
  }

  /** @throws CliError that names the server */
  async run<T>(commands: (redis: Redis) => Promise<T>): Promise<T> {
    try {
      return await commands(this.#redis);
    } catch (error) {
      this.#signal.throwIfAborted();
      const isResponse = isErrorResponse(error);
      // A server that does not know a command repeats its arguments, which may be a password.
      const cause = messageOf(isResponse ? error : (this.#lastError ?? error)).replace(
        /, with args.*/s,
        "",
      );
      const detail = `cannot read from the Redis at ${this.name}: ${cause}`;
      if (/^(?:NOAUTH|WRONGPASS|NOPERM)|password/.test(cause))
        throw new CliError(EXIT.forbidden, detail, ACCESS_ADVICE);
      if (isResponse) throw new CliError(EXIT.unavailable, detail);
      throw new CliError(EXIT.unreachable, detail, this.#isTls ? TLS_ADVICE : PLAINTEXT_ADVICE);
    }
  }

  [Symbol.dispose](): void {
    clearInterval(this.#pings);
    this.#signal.removeEventListener("abort", this.#close);
    this.#close();
  }
}

const ACCESS_ADVICE =
  "Put the password in REDISCLI_AUTH, and any user in the URL: redis://USER@HOST. That user needs ~* +@read +info +ping +select +cluster|slots +cluster|nodes, and from Redis 7.2 on +client|no-touch.";
const PLAINTEXT_ADVICE = "Check the address, and repeat the import. For TLS, use rediss://.";
const TLS_ADVICE =
  "Check the address, and repeat the import. Name a private CA in NODE_EXTRA_CA_CERTS. If the Redis requires a client certificate, as it does by default, give --redis-cert and --redis-key.";

function isErrorResponse(error: unknown): boolean {
  return error instanceof Error && error.name === "ReplyError";
}

/** A cluster announces IP addresses by default, and its certificate usually has only the name that the URL has too. */
function tlsOptionsOf({ host, namedHost, secureContext }: Access): ConnectionOptions {
  const servername = [host, namedHost].find((name) => isIP(name) === 0);
  return {
    ...(servername !== undefined && { servername }),
    ...(secureContext && { secureContext }),
    checkServerIdentity: (_name, certificate) =>
      checkServerIdentity(host, certificate) && checkServerIdentity(namedHost, certificate),
  };
}

/** The servers that together have all keys: the one of the URL, or every primary of its cluster. */
export interface RedisServers extends Disposable {
  readonly all: readonly RedisServer[];
  /** No database has keys. */
  readonly isEmpty: boolean;
  /** A server evicts by use, and counts the reads of an import as uses. */
  readonly disturbsEviction: boolean;
  /** @throws CliError if slots have moved since the servers were opened, because a scan can then miss keys */
  checkUnchanged(): Promise<void>;
}

export async function openRedisServers(
  url: RedisUrl,
  { secureContext, signal }: { secureContext: SecureContext | undefined; signal: AbortSignal },
): Promise<RedisServers> {
  const target = { ...url, namedHost: url.host, secureContext };
  using stack = new DisposableStack();
  const seed = stack.use(await RedisServer.open(target, signal));
  const isCluster = /^cluster_enabled:1/m.test(await seed.run((redis) => redis.info()));
  const all = isCluster ? [] : [seed];
  const [seedId] = isCluster ? await ownLineOf(seed) : [];
  for (const { id, ...address } of isCluster ? await primariesOf(seed, target) : []) {
    // Behind a tunnel, the URL's address leads to the named node, and the one that it announces may not.
    const isSeed = id !== undefined && id === seedId;
    const server = isSeed
      ? seed
      : stack.use(await RedisServer.open({ ...target, ...address }, signal));
    if (id !== undefined && (await ownLineOf(server))[0] !== id) throw otherNode(server, seed);
    all.push(server);
  }
  const infos: string[] = [];
  for (const server of all) infos.push(await checkedInfoOf(server));
  const info = infos.join("\n");
  const filled = new Set(info.matchAll(/^db(\d+):keys=[1-9]/gm).map(([, it]) => Number(it)));
  checkDatabase(seed, target, filled);
  const layoutOf = async (): Promise<string> => (isCluster ? stableLayoutOf(all) : "");
  const layout = await layoutOf();
  const owned = stack.move();
  return {
    all,
    // A proxy may not report its keys.
    isEmpty: filled.size === 0 && /^# Keyspace/m.test(info),
    disturbsEviction:
      all.some(({ isNoTouch }) => !isNoTouch) && /^maxmemory_policy:.*-l[rf]u/m.test(info),
    async checkUnchanged() {
      if ((await layoutOf()) !== layout) throw unstable("has moved slots during the import");
    },
    [Symbol.dispose]: () => owned.dispose(),
  };
}

/** Refuses a server from which a scan would return less than the user expects. */
async function checkedInfoOf(server: RedisServer): Promise<string> {
  const info = await server.run((redis) => redis.info());
  if (/^(?:redis|server)_mode:sentinel/m.test(info)) {
    const advice = "Name the primary, which `SENTINEL get-master-addr-by-name NAME` returns.";
    throw malformed(`${server.name} is a Sentinel, which has no keys`, advice);
  }
  if (/^master_link_status:down/m.test(info)) {
    const detail = `${server.name} is a replica that has lost its primary, so its keys may be stale or missing`;
    throw new CliError(EXIT.unavailable, detail, "Import from the primary.");
  }
  return info;
}

/** @param filled the databases that have keys, on any primary */
function checkDatabase(
  { name }: RedisServer,
  { database }: RedisUrl,
  filled: ReadonlySet<number>,
): void {
  const others = [...filled].filter((it) => it !== (database ?? 0));
  if (others.length === 0 || (database !== undefined && filled.has(database))) return;
  const problem =
    database === undefined
      ? "has keys in other databases than 0"
      : `has no keys in database ${database}, only in`;
  const advice = `Import each database with its number at the end of the URL, such as /${others[0]}.`;
  throw malformed(`${name} ${problem}: ${others.join(", ")}`, advice);
}

async function primariesOf(
  seed: RedisServer,
  target: RedisUrl,
): Promise<Iterable<Pick<RedisUrl, "host" | "port"> & { readonly id: string | undefined }>> {
  const ranges = await seed.run((redis) => redis.cluster("SLOTS"));
  // A node that does not know its own address reports none.
  const addresses = ranges.map(([, , node]) => ({
    host: node?.[0] || target.host,
    port: Number(node?.[1]),
    // Redis 3 reports none.
    id: node?.[2],
  }));
  return new Map(addresses.map((it) => [`${it.host} ${it.port} ${it.id}`, it])).values();
}

/** The words of the server's own line in CLUSTER NODES, of which the first is its id. */
async function ownLineOf(server: RedisServer): Promise<readonly string[]> {
  const nodes = String(await server.run((redis) => redis.cluster("NODES")));
  return /^\S+ \S+ myself.*/m.exec(nodes)?.[0].split(" ") ?? [];
}

function otherNode(server: RedisServer, seed: RedisServer): CliError {
  return malformed(
    `the cluster of ${seed.name} announces a primary at ${server.name}, but from here that address leads to another node`,
    "A tunnel or a port forward reaches only one node. Run the import on a machine that reaches every primary at its announced address.",
  );
}

/** What each primary says of itself, because only it knows of a migration. */
async function stableLayoutOf(primaries: readonly RedisServer[]): Promise<string> {
  const layout: string[] = [];
  let covered = 0;
  for (const server of primaries) {
    const [id, , , , , , epoch, , ...slots] = await ownLineOf(server);
    if (slots.some((range) => range.startsWith("["))) throw unstable("is moving slots");
    for (const [first = 0, last = first] of slots.map((range) => range.split("-").map(Number)))
      covered += last - first + 1;
    layout.push([id, epoch, ...slots].join());
  }
  if (covered !== SLOTS) throw unstable(`has primaries for ${covered} of ${SLOTS} slots`);
  return layout.join("\n");
}

function unstable(problem: string): CliError {
  return new CliError(
    EXIT.unavailable,
    `the Redis cluster ${problem}, so a scan could miss keys`,
    "Repeat the import once `redis-cli --cluster check` finds nothing wrong.",
  );
}
