import { setTimeout as sleep } from "node:timers/promises";
import { KvClient } from "../../../src/client/client.ts";
import type { MirrorStatus } from "../../../src/core/mirror/status.ts";
import { startCluster, type Cluster, type ClusterOptions } from "./cluster.ts";
import { waitFor } from "./real-kv.ts";
import { kv } from "./shell.ts";
import { SiteRelay } from "./site-relay.ts";

const POLL_MS = 200;
const POLLS_MAX = 450;

export interface SiteOptions extends Partial<ClusterOptions> {
  /** For a cluster with TLS and users: the CA certificate and an operator's token, and the variables for `kv`. */
  readonly access?: {
    readonly ca: string;
    readonly token: string;
    readonly env: Readonly<Record<string, string>>;
  };
}

/** Three real nodes with their own secret. All sites have the same node ids and cluster id. */
export class Site implements AsyncDisposable {
  readonly cluster: Cluster;
  /** Has the default settings. */
  readonly client: KvClient;
  readonly #access: SiteOptions["access"];

  private constructor(cluster: Cluster, { access }: SiteOptions) {
    this.cluster = cluster;
    this.client = new KvClient({ endpoints: cluster.urls, ca: access?.ca, token: access?.token });
    this.#access = access;
  }

  static async start(options: SiteOptions): Promise<Site> {
    const site = new Site(await startCluster({ nodes: 3, ...options }), options);
    try {
      for (const url of site.cluster.urls) {
        await waitFor("the new cluster to be finalised", async () => {
          const { upgrade } = await site.client.admin.cluster(url);
          return upgrade?.final ?? undefined;
        });
      }
      return site;
    } catch (error) {
      await site[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** The environment with which `kv` uses this site. */
  get env(): Readonly<Record<string, string>> {
    return { KV_ENDPOINTS: this.cluster.urls.join(), ...this.#access?.env };
  }

  /** @returns the command's stdout. @throws unless it exits with 0 */
  async kv(...argv: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await kv(argv, { env: this.env });
    if (exitCode === 0) return String(stdout);
    throw new Error(`kv ${argv.join(" ")} exited with ${exitCode}:\n${String(stdout)}${stderr}`);
  }

  async status(bucket: string): Promise<MirrorStatus> {
    const node = Object.values(this.cluster.nodes).find(({ running }) => running);
    const headers = this.#access ? { authorization: `Bearer ${this.#access.token}` } : {};
    const response = await fetch(`${node?.url}/v1/mirrors/${bucket}`, { headers });
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as MirrorStatus;
  }

  /** Polls the mirror's status. */
  async until(bucket: string, isReached: (status: MirrorStatus) => boolean): Promise<MirrorStatus> {
    for (let polls = 1; ; polls += 1) {
      const status = await this.status(bucket).catch(String);
      if (typeof status !== "string" && isReached(status)) return status;
      if (polls === POLLS_MAX)
        throw new Error(`timed out waiting for ${String(isReached)}: ${JSON.stringify(status)}`);
      await sleep(POLL_MS);
    }
  }

  /** Waits until the receiving copy has everything that was acknowledged before this call. */
  async caughtUp(bucket: string): Promise<void> {
    const nowMs = Date.now();
    await this.until(bucket, (it) => it.state === "active" && (it.completeUpToMs ?? 0) > nowMs);
  }

  logs(): string {
    return Object.values(this.cluster.nodes)
      .map((node) => node.log())
      .join("");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.client.close();
    await this.cluster.stop();
  }
}

export interface Sites extends AsyncDisposable {
  readonly a: Site;
  readonly b: Site;
  readonly relay: SiteRelay;
  /** Mirrors a bucket of `a` to `b` through the relay, without waiting for the copy. */
  addMirror(bucket: string, ...flags: readonly string[]): Promise<void>;
}

export async function startSites(
  optionsA: SiteOptions = {},
  optionsB: SiteOptions = optionsA,
): Promise<Sites> {
  // In sequence, because a cluster's ports are reserved only once its nodes listen.
  const a = await Site.start(optionsA);
  const b = await Site.start(optionsB).catch(async (error: unknown) => {
    await a[Symbol.asyncDispose]();
    throw error;
  });
  const relay = new SiteRelay();
  const expose = async ({ cluster }: Site): Promise<string> =>
    (await Promise.all(cluster.urls.map((url) => relay.expose(url)))).join();
  const [urlsOfA, urlsOfB] = [await expose(a), await expose(b)];
  return {
    a,
    b,
    relay,
    async addMirror(bucket, ...flags) {
      await a.kv("mirror", "add", bucket, "--to", urlsOfB, ...flags);
      await b.kv("mirror", "add", bucket, "--from", urlsOfA, ...flags);
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([a, b, relay].map((it) => it[Symbol.asyncDispose]()));
    },
  };
}
