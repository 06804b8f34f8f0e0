import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { needsConda } from "../../../test/support/conda-tools.ts";
import { kvAndClientOfCommit } from "../../../test/support/previous-release/release.ts";
import { startCluster, type ClusterOptions } from "../../../test/support/processes/cluster.ts";
import { folderPrefix } from "../../../test/support/processes/leftovers.ts";
import { setUpCredentials, type Credentials } from "../../contenders/credentials.ts";
import { startEtcd } from "../../contenders/etcd.ts";
import { BUCKET, startNats } from "../../contenders/nats.ts";
import { createBucket, KV_FLAGS, NODES } from "../../contenders/quorate.ts";
import { startRedis } from "../../contenders/redis.ts";
import { ROOT } from "../../root.ts";
import { isInstalled } from "../lineup.ts";
import { etcdClient, type Connection } from "./libraries.ts";

export type CloseWith = (close: () => Promise<unknown>) => void;

/** Running servers, and how a client connects to them. */
export interface Served {
  readonly pids: readonly number[];
  readonly connection: Connection;
}

interface Nodes {
  readonly pids: readonly number[];
  /** The first node, which gets all the load. */
  readonly url: string;
}

const CLIENT = join(ROOT, "dist", "client", "client.mjs");

/** Starts clusters on demand. The methods for other stores return why not, if the program is missing. */
export class Servers {
  readonly #closeWith: CloseWith;
  #plainNodes: Promise<Nodes> | undefined;
  #credentials: Promise<Credentials> | undefined;

  constructor(closeWith: CloseWith) {
    this.#closeWith = closeWith;
  }

  plainNodes(): Promise<Nodes> {
    return (this.#plainNodes ??= this.#startNodes({}));
  }

  async quorate(): Promise<Served> {
    return throughKvClient(await this.plainNodes(), {});
  }

  /** The nodes of {@link quorate}, with a new bucket. */
  async quorateWith(bucket: string, properties: Readonly<Record<string, string>>): Promise<Served> {
    const nodes = await this.plainNodes();
    await createBucket(nodes.url, bucket, properties);
    return throughKvClient(nodes, { bucket });
  }

  async quorateAt(revision: string): Promise<Served> {
    const commit = execFileSync(
      "git",
      ["rev-parse", "--short", "--verify", `${revision}^{commit}`],
      { cwd: ROOT, encoding: "utf8", stdio: "pipe" },
    ).trim();
    const { main, client } = kvAndClientOfCommit(commit);
    return throughKvClient(await this.#startNodes({ main: () => main }), { module: client });
  }

  async quorateTls(): Promise<Served> {
    const { authority, ca, token, nodeEnv } = await this.#sharedCredentials();
    const files = authority.issue("DNS:shop", "shop");
    const [cert, key] = [await readFile(files.cert, "utf8"), await readFile(files.key, "utf8")];
    const nodes = await this.#startNodes({ nodeEnv });
    return throughKvClient(nodes, { credentials: { ca, cert, key, token } });
  }

  async etcd(): Promise<Served | string> {
    if (!isAvailable("etcd")) return missing("etcd", "etcd-server");
    const { pids, url } = this.#kept(await startEtcd());
    return { pids, connection: { library: "etcd3", url } };
  }

  async etcdTls(): Promise<Served | string> {
    if (!isAvailable("etcd")) return missing("etcd", "etcd-server");
    const { authority, ca } = await this.#sharedCredentials();
    const tls = { ca: authority.ca, ...authority.issue("IP:127.0.0.1,DNS:localhost", "etcd") };
    const { pids, url } = this.#kept(await startEtcd(tls));
    // gRPC sends the host as the TLS server name, which must not be an IP address.
    const connection = {
      library: "etcd3",
      url: url.replace("127.0.0.1", "localhost"),
      ca,
    } as const;
    const auth = { username: "shop", password: randomUUID() };
    const admin = await etcdClient(connection);
    try {
      await (await admin.user("root").create(randomUUID())).addRole("root");
      const writer = await admin.role("writer").create();
      await writer.grant({ permission: "Readwrite", range: admin.range({ prefix: "v" }) });
      await (await admin.user(auth.username).create(auth.password)).addRole(writer);
      await admin.auth.authEnable();
    } finally {
      admin.close();
    }
    return { pids, connection: { ...connection, auth } };
  }

  async nats(): Promise<Served | string> {
    if (!isInstalled("nats-server")) return missing("nats-server", "nats-server");
    const { pids, port } = this.#kept(await startNats());
    return { pids, connection: { library: "nats", port, bucket: BUCKET } };
  }

  async redis(): Promise<Served | string> {
    if (!isAvailable("redis-server")) return missing("redis-server", "redis-server");
    const { pids, port } = this.#kept(await startRedis());
    return { pids, connection: { library: "ioredis", port } };
  }

  async #startNodes(options: Partial<ClusterOptions>): Promise<Nodes> {
    const { nodes, urls } = this.#kept(
      await startCluster({ nodes: NODES, execArgv: KV_FLAGS, ...options }),
    );
    return { pids: Object.values(nodes).map(({ pid }) => pid), url: urls[0] ?? "" };
  }

  #sharedCredentials(): Promise<Credentials> {
    return (this.#credentials ??= mkdtemp(folderPrefix("test")).then((folder) => {
      this.#closeWith(() => rm(folder, { recursive: true, force: true }));
      return setUpCredentials(folder, join(ROOT, "kv"));
    }));
  }

  #kept<T extends { stop(): Promise<void> }>(started: T): T {
    this.#closeWith(() => started.stop());
    return started;
  }
}

function throughKvClient(
  { pids, url }: Nodes,
  {
    module = CLIENT,
    bucket = "default",
    credentials = {},
  }: { module?: string; bucket?: string; credentials?: Readonly<Record<string, string>> },
): Served {
  const options = { endpoints: [url], ...credentials };
  return { pids, connection: { library: "KvClient", module, bucket, options } };
}

function isAvailable(program: "etcd" | "redis-server"): boolean {
  if (isInstalled(program)) return true;
  const path = process.env["PATH"] ?? "";
  if (!needsConda(program)) return false;
  // The package's programs go last: Redis brings an `openssl` that cannot find its configuration.
  process.env["PATH"] = path + delimiter + (process.env["PATH"] ?? "");
  return true;
}

function missing(program: string, debian: string): string {
  return `'${program}' is not on PATH (Debian: apt-get install ${debian})`;
}
