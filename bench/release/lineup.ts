/** Starts the servers and load generators of a run, and stops them afterwards. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { needsConda } from "../../test/support/conda-tools.ts";
import { kvAndClientOfCommit } from "../../test/support/previous-release/release.ts";
import { startCluster, type ClusterOptions } from "../../test/support/processes/cluster.ts";
import { folderPrefix } from "../../test/support/processes/leftovers.ts";
import { ClientProcess, type Client } from "../clients/client-process.ts";
import { VALUE_BYTES } from "../clients/store.ts";
import { startBareServer } from "../contenders/bare.ts";
import { setUpCredentials } from "../contenders/credentials.ts";
import { revisionOf, startEtcd, type Etcd } from "../contenders/etcd.ts";
import { BUCKET, startNats } from "../contenders/nats.ts";
import { createBucket, KV_FLAGS, NODES, quorateTarget } from "../contenders/quorate.ts";
import { startRedis } from "../contenders/redis.ts";
import { keySetOf } from "../load/keys.ts";
import { openHttpSession } from "../load/http-session.ts";
import type { Session } from "../load/session.ts";
import { fill, saturate } from "../load/loops.ts";
import type { HttpTarget } from "../load/template.ts";
import { driveWithContexts, driveWithWrk } from "../load/wrk.ts";
import { ROOT } from "../root.ts";
import type { Driven } from "./rounds.ts";

const KEY_SET = keySetOf(VALUE_BYTES);
/** These get random values, which the clients that verify their reads must not see. */
const PLAIN_KEY_SET = { prefix: "plain-", count: 4_000 };
/** As the `kv` script sets it. */
const KV_ENV = { MALLOC_ARENA_MAX: "2" };

const BUCKETS = {
  lww: { mode: "lww" },
  strong: { mode: "strong" },
  siblings: { mode: "siblings" },
  async: { durability: "async" },
  feed: { changes: "on" },
} as const;
export type Bucket = keyof typeof BUCKETS;

export interface Nodes {
  readonly pids: readonly number[];
  readonly urls: readonly string[];
  /** The path of the client of the same build. */
  readonly client: string;
  readonly credentials?: Readonly<Record<string, string>>;
}

export class Lineup implements AsyncDisposable {
  readonly #stops: (() => unknown)[] = [];

  async nodes(options: Partial<ClusterOptions> = {}): Promise<Nodes> {
    const nodeEnv = (id: string): Record<string, string> => ({
      ...KV_ENV,
      ...options.nodeEnv?.(id),
    });
    const { nodes, urls } = this.#own(
      await startCluster({ nodes: NODES, execArgv: KV_FLAGS, ...options, nodeEnv }),
    );
    const pids = Object.values(nodes).map(({ pid }) => pid);
    return { pids, urls, client: join(ROOT, "dist", "client", "client.mjs") };
  }

  async nodesAt(revision: string): Promise<Nodes> {
    const args = ["rev-parse", "--short=8", "--verify", `${revision}^{commit}`];
    const commit = execFileSync("git", args, { cwd: ROOT, encoding: "utf8", stdio: "pipe" });
    const { main, client } = kvAndClientOfCommit(commit.trim());
    return { ...(await this.nodes({ main: () => main })), client };
  }

  /** With TLS for clients and peers, and a user's token. */
  async secureNodes(): Promise<Nodes> {
    const folder = await mkdtemp(folderPrefix("test"));
    this.#stops.push(() => rm(folder, { recursive: true, force: true }));
    const { authority, ca, token, nodeEnv } = await setUpCredentials(folder, join(ROOT, "kv"));
    const files = authority.issue("DNS:shop", "shop");
    const [cert, key] = [await readFile(files.cert, "utf8"), await readFile(files.key, "utf8")];
    return { ...(await this.nodes({ nodeEnv })), credentials: { ca, cert, key, token } };
  }

  async kvClient(name: string, nodes: Nodes, bucket: Bucket): Promise<Driven> {
    const { pids, urls, client: module, credentials } = nodes;
    await createBucket(urls[0] ?? "", bucket, BUCKETS[bucket]);
    const options = { endpoints: urls, ...credentials };
    return this.#filled(name, pids, { library: "KvClient", module, bucket, options });
  }

  /** A connection for each caller, spread over all nodes, without retries, in a bucket that `kvClient` has created. */
  async plainHttp(
    name: string,
    { pids, urls: [url = "", ...otherUrls] }: Nodes,
    bucket: Bucket,
  ): Promise<Driven> {
    const target = {
      ...quorateTarget(url, { quorum: "quorum", valueBytes: VALUE_BYTES }, bucket),
      otherUrls,
    };
    await fill(target, PLAIN_KEY_SET);
    // The connections of the first turn stay open. Otherwise a short turn would measure how fast nodes accept them.
    let session: Session | undefined;
    this.#stops.push(() => session?.close());
    return {
      name,
      pids,
      drive({ mix: { keys, getShare }, ...turn }) {
        session ??= openHttpSession(target, turn.connections);
        return saturate(session, { ...turn, keys, getShare, keySet: PLAIN_KEY_SET });
      },
    };
  }

  /** One HTTP request for each write, on the keys that `kvClient` has stored in the `strong` bucket. */
  async requests(name: string, nodes: Nodes, write: "put" | "transaction"): Promise<Driven> {
    const options = { endpoints: nodes.urls, autoBatch: false };
    const client = {
      library: "KvClient",
      module: nodes.client,
      bucket: "strong",
      options,
      write,
    } as const;
    return {
      ...drivenBy(this.#own(new ClientProcess(name, client)), name, nodes.pids),
      writesOnly: true,
    };
  }

  /** Starts etcd and stores the keys. */
  async etcd(): Promise<Etcd> {
    const etcd = this.#own(await startEtcd());
    await this.#filled("etcd", etcd.pids, {
      library: "gRPC",
      urls: [etcd.url],
      keySet: KEY_SET,
      write: "Put",
    });
    return etcd;
  }

  /** One connection for each entry of `urls`. After each turn of writes, checks that etcd has applied them all. */
  grpc(name: string, etcd: Etcd, urls: readonly string[], write: "Put" | "Txn" = "Put"): Driven {
    const connection = { library: "gRPC", urls, keySet: KEY_SET, write } as const;
    const client = this.#own(new ClientProcess(name, connection));
    const driven = drivenBy(client, name, etcd.pids);
    return {
      ...driven,
      writesOnly: write === "Txn",
      async drive(turn) {
        const before = await revisionOf(etcd.url);
        const load = await driven.drive(turn);
        const applied = (await revisionOf(etcd.url)) - before;
        if (turn.mix.getShare === 0 && load.errors === 0 && applied !== load.requests)
          throw new Error(`etcd acknowledged ${load.requests} writes, but applied ${applied}`);
        return load;
      },
    };
  }

  etcd3(name: string, { pids, url }: Etcd): Driven {
    return drivenBy(this.#own(new ClientProcess(name, { library: "etcd3", url })), name, pids);
  }

  async nats(name: string): Promise<Driven> {
    const { pids, port } = this.#own(await startNats());
    return this.#filled(name, pids, { library: "nats", port, bucket: BUCKET });
  }

  async redis(name: string): Promise<Driven> {
    const { pids, port } = this.#own(await startRedis());
    return this.#filled(name, pids, { library: "ioredis", port });
  }

  async wrkOnBareServer(name: string): Promise<Driven> {
    const { pids, target } = this.#own(await startBareServer(VALUE_BYTES));
    return drivenByWrk({ name, pids }, target);
  }

  /** Drives the first node. Reads are left out where the bucket's setting does not affect them. */
  async wrk(name: string, { pids, urls: [url = ""] }: Nodes, kind: Bucket): Promise<Driven> {
    const bucket = `single-${kind}`;
    await createBucket(url, bucket, BUCKETS[kind]);
    const target = quorateTarget(url, { quorum: "quorum", valueBytes: VALUE_BYTES }, bucket);
    const writesOnly = kind !== "lww" && kind !== "strong";
    if (!writesOnly) await fill(target, KEY_SET);
    return drivenByWrk(
      { name, pids, writesOnly },
      target,
      kind === "siblings" ? bucket : undefined,
    );
  }

  /** In reverse order, so that clients stop before their servers. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (let stop = this.#stops.pop(); stop !== undefined; stop = this.#stops.pop()) await stop();
  }

  async #filled(name: string, pids: readonly number[], connection: Client): Promise<Driven> {
    const client = this.#own(new ClientProcess(name, connection));
    await client.fill(KEY_SET);
    return drivenBy(client, name, pids);
  }

  #own<T extends { stop(): unknown }>(started: T): T {
    this.#stops.push(() => started.stop());
    return started;
  }
}

function drivenBy(client: ClientProcess, name: string, pids: readonly number[]): Driven {
  return {
    name,
    pids,
    drive: ({ mix: { keys, getShare }, ...turn }) =>
      client.drive({ ...turn, keys, getShare, keySet: KEY_SET }),
  };
}

/** @param bucket a `siblings` bucket, whose writes need a causal context */
function drivenByWrk(who: Omit<Driven, "drive">, target: HttpTarget, bucket?: string): Driven {
  return {
    ...who,
    drive: ({ mix: { keys, getShare }, seconds }) =>
      bucket !== undefined
        ? driveWithContexts({ url: target.url, bucket, valueBytes: VALUE_BYTES }, seconds)
        : driveWithWrk({ target, keys, getShare, seconds, keySet: KEY_SET }, target),
  };
}

/** @returns the program's version @throws with what to install */
export function provide(program: "wrk" | "nginx" | "nats-server" | "redis-server"): string {
  const path = process.env["PATH"] ?? "";
  const isMissing = (): boolean => spawnSync(program, ["--version"]).error !== undefined;
  // The package's programs go last: Redis brings an `openssl` that cannot find its configuration.
  if (program === "redis-server" && isMissing() && needsConda(program))
    process.env["PATH"] = path + delimiter + (process.env["PATH"] ?? "");
  if (isMissing())
    throw new Error(
      `this benchmark needs '${program}' on PATH (Debian: apt-get install ${program})`,
    );
  const { stdout, stderr } = spawnSync(program, [program === "nginx" ? "-v" : "--version"], {
    encoding: "utf8",
  });
  return /\d+\.\d+\.\d+/.exec(stdout + stderr)?.[0] ?? "of an unknown version";
}
