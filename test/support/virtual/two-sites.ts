import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import type { BucketName } from "../../../src/core/ids.ts";
import type { MirrorAction, MirrorStatus } from "../../../src/core/mirror/status.ts";
import { VirtualTime } from "../../../src/simulation/adapters/virtual-clock.ts";
import { SiteNetwork, type SiteName } from "./site-network.ts";
import { drain, VirtualCluster, type VirtualClusterOptions } from "./virtual-cluster.ts";
import type { VirtualNode } from "./virtual-node.ts";

const POLL_MS = 100;
const WAIT_MS_MAX = 300_000;

/** The options of both clusters, and overrides for each. */
type TwoSitesOptions = VirtualClusterOptions & Partial<Record<SiteName, VirtualClusterOptions>>;

interface MirrorOptions {
  readonly bucket?: BucketName;
  readonly twoWay?: boolean;
  readonly retainedBytesMax?: number;
}

/** Two virtual clusters with the same node ids, on one timeline. Methods advance time, and default to the bucket `default`. */
export class TwoSites {
  readonly a: VirtualCluster;
  readonly b: VirtualCluster;
  readonly network: SiteNetwork;
  readonly time: VirtualTime;

  private constructor(a: VirtualCluster, b: VirtualCluster, network: SiteNetwork) {
    this.a = a;
    this.b = b;
    this.network = network;
    this.time = a.time;
  }

  static async open(opts: TwoSitesOptions = {}): Promise<TwoSites> {
    const { seed = 1, time = new VirtualTime({ drain }) } = opts;
    const network = new SiteNetwork(time);
    const open = (site: SiteName): Promise<VirtualCluster> =>
      VirtualCluster.open({
        ...opts,
        ...opts[site],
        seed: `${seed}/${site}`,
        time,
        mirrorLink: (clock) => network.link(site, clock),
      });
    return new TwoSites(await open("a"), await open("b"), network);
  }

  urls(site: SiteName): readonly string[] {
    return this[site].nodes.map((node) => this.network.expose(site, node));
  }

  /** Mirrors a bucket from `a` to `b`, and waits for the first copy. */
  async mirror({ bucket = DEFAULT_BUCKET, ...settings }: MirrorOptions = {}): Promise<void> {
    const add = { action: "add", ...settings } as const;
    await this.apply("a", { ...add, direction: "to", peerUrls: this.urls("b") }, bucket);
    await this.apply("b", { ...add, direction: "from", peerUrls: this.urls("a") }, bucket);
    await this.until("b", ({ state }) => state === "active", bucket);
  }

  apply(site: SiteName, action: MirrorAction, bucket = DEFAULT_BUCKET): Promise<MirrorStatus> {
    return this.time.settled(this.#node(site).mirrors.apply(bucket, action));
  }

  status(site: SiteName, bucket = DEFAULT_BUCKET): Promise<MirrorStatus> {
    return this.time.settled(this.#node(site).mirrors.status(bucket));
  }

  /** @throws with the last status if it does not meet the condition in time */
  async until(
    site: SiteName,
    condition: (status: MirrorStatus) => boolean,
    bucket = DEFAULT_BUCKET,
  ): Promise<MirrorStatus> {
    const deadline = this.time.now() + WAIT_MS_MAX;
    for (;;) {
      const status = await this.status(site, bucket);
      if (condition(status)) return status;
      if (this.time.now() > deadline) throw new Error(`${site} stays ${JSON.stringify(status)}`);
      await this.time.advance(POLL_MS);
    }
  }

  /** Waits until the site reports that it has everything that its peer has acknowledged so far. */
  async caughtUp(site: SiteName, bucket = DEFAULT_BUCKET): Promise<void> {
    const { nodes } = site === "a" ? this.b : this.a;
    const nowMs = Math.max(...nodes.map(({ clock }) => clock.wallMs()));
    await this.until(site, ({ completeUpToMs }) => (completeUpToMs ?? 0) > nowMs, bucket);
  }

  #node(site: SiteName): VirtualNode {
    return this[site].nodes.find(({ isReady }) => isReady) ?? this[site].node(1);
  }
}
