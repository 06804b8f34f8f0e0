/** Starts the servers and load generators of a run, and stops them afterwards. */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { needsConda } from "../../test/support/conda-tools.ts";
import { kvAndClientOfCommit } from "../../test/support/previous-release/release.ts";
import { startCluster, type ClusterOptions } from "../../test/support/processes/cluster.ts";
import { folderPrefix } from "../../test/support/processes/leftovers.ts";
import { ClientProcess, type Client } from "../clients/client-process.ts";
import { VALUE_BYTES } from "../clients/store.ts";
import { startBareServer } from "../contenders/bare.ts";
import { setUpCredentials, type Credentials } from "../contenders/credentials.ts";
import {
  gatewayTarget,
  revisionOf,
  startEtcd,
  startSecureEtcd,
  type Etcd,
} from "../contenders/etcd.ts";
import { BUCKET, startNats } from "../contenders/nats.ts";
import { startNginx } from "../contenders/nginx.ts";
import { createBucket, KV_FLAGS, NODES, quorateTarget } from "../contenders/quorate.ts";
import { startRedis } from "../contenders/redis.ts";
import { keyName, keySetOf } from "../load/keys.ts";
import { openHttpSession } from "../load/http-session.ts";
import type { Session } from "../load/session.ts";
import { fill, fillOver, saturate } from "../load/loops.ts";
import type { HttpTarget } from "../load/template.ts";
import { openTlsSession } from "../load/tls-session.ts";
import { driveWithContexts, driveWithWrk } from "../load/wrk.ts";
import { PROJECT } from "../../test/support/project.ts";
import type { Driven } from "./rounds.ts";

const KEY_SET = keySetOf(VALUE_BYTES);
/** These get random values, which the clients that verify their reads must not see. */
const PLAIN_KEY_SET = { prefix: "plain-", count: 4_000 };
/** So do these. Their names are valid base64, for etcd's JSON gateway. */
const HTTP_KEY_SET = { ...KEY_SET, prefix: "requests" };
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
  readonly credentials?: Pick<Credentials, "ca" | "token">;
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
    return { pids, urls, client: join(PROJECT, "dist", "client", "client.mjs") };
  }

  async nodesAt(revision: string): Promise<Nodes> {
    const args = ["rev-parse", "--short=8", "--verify", `${revision}^{commit}`];
    const commit = execFileSync("git", args, { cwd: PROJECT, encoding: "utf8", stdio: "pipe" });
    const { main, client } = kvAndClientOfCommit(commit.trim());
    return { ...(await this.nodes({ main: () => main })), client };
  }

  async credentials(): Promise<Credentials> {
    const folder = await mkdtemp(folderPrefix("test"));
    this.#stops.push(() => rm(folder, { recursive: true, force: true }));
    return setUpCredentials(folder, join(PROJECT, "kv"), "tokens");
  }

  /** With TLS for clients and peers, and a user's token. */
  async secureNodes({ ca, token, nodeEnv }: Credentials): Promise<Nodes> {
    return { ...(await this.nodes({ nodeEnv })), credentials: { ca, token } };
  }

  async kvClient(name: string, nodes: Nodes, bucket: Bucket): Promise<Driven> {
    const { pids, urls, client: module, credentials } = nodes;
    await addBucket(nodes, bucket);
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
    const options = { endpoints: nodes.urls, autoBatch: false, ...nodes.credentials };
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

  /** Starts etcd, with TLS if there are credentials, and stores the keys. */
  async etcd(credentials?: Credentials): Promise<Etcd> {
    const etcd = this.#own(
      await (credentials === undefined ? startEtcd() : startSecureEtcd(credentials)),
    );
    await this.#filled("etcd", etcd.pids, {
      library: "gRPC",
      urls: [etcd.grpc.leader],
      ca: etcd.ca,
      keySet: KEY_SET,
      write: "Put",
    });
    return etcd;
  }

  /** One connection for each entry of `urls`. After each turn of writes, checks that etcd has applied them all. */
  grpc(name: string, etcd: Etcd, urls: readonly string[], write: "Put" | "Txn" = "Put"): Driven {
    const connection = { library: "gRPC", urls, ca: etcd.ca, keySet: KEY_SET, write } as const;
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

  etcd3(name: string, { pids, grpc, ca }: Etcd): Driven {
    const client = new ClientProcess(name, { library: "etcd3", url: grpc.leader, ca });
    return drivenBy(this.#own(client), name, pids);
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

  /** The same servers at the address of an nginx in front of them, whose CPU time counts as theirs. */
  async behindNginx<Servers extends Nodes | Etcd>(
    servers: Servers,
    file: "generated" | "minimal",
    credentials: Credentials,
  ): Promise<Servers> {
    const { pid, url } = this.#own(await startNginx(file, servers.urls, credentials));
    return { ...servers, pids: [pid, ...servers.pids], url, urls: [url] };
  }

  gateway(name: string, etcd: Etcd): Promise<Driven> {
    return this.#overTls(name, etcd.pids, gatewayTarget(etcd, VALUE_BYTES));
  }

  /** Single requests to the first node, in an existing bucket. */
  https(
    name: string,
    { pids, urls: [url = ""], credentials }: Nodes,
    bucket: Bucket,
  ): Promise<Driven> {
    const options = { quorum: "quorum", valueBytes: VALUE_BYTES, ...credentials } as const;
    return this.#overTls(name, pids, quorateTarget(url, options, bucket));
  }

  /** Drives the first node, in an existing bucket. Reads are left out where the bucket's setting does not affect them. */
  async wrk(name: string, { pids, urls: [url = ""] }: Nodes, bucket: Bucket): Promise<Driven> {
    const target = quorateTarget(url, { quorum: "quorum", valueBytes: VALUE_BYTES }, bucket);
    const writesOnly = bucket !== "lww" && bucket !== "strong";
    if (!writesOnly) await fill(target, HTTP_KEY_SET);
    return drivenByWrk(
      { name, pids, writesOnly },
      target,
      bucket === "siblings" ? bucket : undefined,
    );
  }

  beforeStop(action: () => unknown): void {
    this.#stops.push(action);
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

  async #overTls(name: string, pids: readonly number[], target: HttpTarget): Promise<Driven> {
    const session = openTlsSession(target, keyName(HTTP_KEY_SET, 0).length);
    this.#stops.push(() => session.close());
    await fillOver(session, HTTP_KEY_SET);
    return {
      name,
      pids,
      drive: ({ mix: { keys, getShare }, ...turn }) =>
        saturate(session, { ...turn, keys, getShare, keySet: HTTP_KEY_SET }),
    };
  }

  #own<T extends { stop(): unknown }>(started: T): T {
    this.#stops.push(() => started.stop());
    return started;
  }
}

export function addBucket({ urls: [url = ""] }: Nodes, bucket: Bucket): Promise<void> {
  return createBucket(url, bucket, BUCKETS[bucket]);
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
        : driveWithWrk({ target, keys, getShare, seconds, keySet: HTTP_KEY_SET }, target),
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
