import { assert } from "../../core/assert.ts";
import { parseProperties } from "../../core/buckets/bucket-properties.ts";
import { excerpt, KvError } from "../../core/errors.ts";
import { IDENTITY_BYTES, parseBucketName, parseNodeId } from "../../core/ids.ts";
import type { BucketChange } from "../../core/layout/bucket-change.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import { finaliseChange } from "../../core/layout/finalisation.ts";
import { systemRng } from "../../node/io/system-rng.ts";
import type { Node } from "../../node/wiring/node.ts";
import { PEER_REPORTS_MS_MAX } from "../../node/cluster/resync/resync.ts";
import { clusterConfigOf } from "../founders.ts";
import { InProcessNetwork } from "../adapters/in-process-network.ts";
import { MemoryNode, type World } from "./memory-node.ts";
import { SkippingTime } from "./skipping-time.ts";

/**
 * A long advance is a pause of all machines, followed by this many steps. In these the nodes recover as from any pause:
 * they renew their configuration leases, trust their client connections again, revoke ended leases and log expiries.
 */
const RECOVERY_STEPS = 8;
const STEP_MS = 1_000;
/** A new cluster starts this far in the past, so that the waits that it skips do not leave its clock ahead. */
const FOUNDING_MS = 1_000;

export interface MemoryClusterOptions {
  readonly nodes: number;
  readonly buckets: Readonly<Record<string, unknown>>;
}

/** The nodes of a test cluster. Its methods must not overlap. */
export class MemoryCluster {
  readonly #members: readonly MemoryNode[];
  readonly #buckets: readonly BucketChange[];
  #world: World;

  constructor({ nodes, buckets }: MemoryClusterOptions) {
    this.#buckets = Object.entries(buckets).map(([name, settings]) => ({
      kind: "put",
      name: parseBucketName(name),
      properties: parseProperties(settings),
      expect: "any",
    }));
    const ids = Array.from({ length: nodes }, (_, index) => parseNodeId(`n${index + 1}`));
    this.#members = ids.map((id) => new MemoryNode(id));
    this.#world = newWorld(clusterConfigOf(ids), FOUNDING_MS);
  }

  /** @returns the URLs of the nodes */
  async open(): Promise<readonly string[]> {
    const urls = await Promise.all(this.#members.map((member) => member.listen()));
    await this.#start(this.#members);
    const { time } = this.#world;
    await time.skipWhile(() => this.#running.some((node) => node.memberStatus.resync));
    const finalise = finaliseChange(systemRng().bytes(IDENTITY_BYTES));
    const [first] = this.#running;
    assert(first !== undefined, "a cluster has a node");
    for (const change of [finalise, ...this.#buckets]) await time.until(first.change(change));
    for (const member of this.#members) member.saveDisk();
    await time.jump(Math.max(0, Date.now() - time.wallMs()));
    return urls;
  }

  /** Restarts all nodes on their saved disks. The cluster keeps its identity, to which `discoverNodes` pins a client. */
  async reset(): Promise<void> {
    for (const member of this.#members) member.restoreDisk();
    this.#world.time.stop();
    this.#world = newWorld(this.#world.clusterConfig);
    await this.#start(this.#members);
  }

  async advanceTime(ms: number): Promise<void> {
    const { time } = this.#world;
    const steps = Math.min(RECOVERY_STEPS, Math.floor(ms / STEP_MS));
    for (const stepMs of [ms - steps * STEP_MS, ...Array<number>(steps).fill(STEP_MS)])
      await time.jump(stepMs);
  }

  stopNode(id: string): void {
    this.#member(id).kill();
  }

  async startNode(id: string): Promise<void> {
    const member = this.#member(id);
    if (member.node === undefined) await this.#start([member]);
  }

  /** Resolves when all running nodes have exchanged heartbeats, and serve. */
  async #start(members: readonly MemoryNode[]): Promise<void> {
    const { time } = this.#world;
    await time.until(Promise.all(members.map((member) => member.start(this.#world))));
    const ids = this.#members.filter(({ node }) => node !== undefined).map(({ id }) => id);
    const knowsAll = (node: Node): boolean =>
      ids.every((id) => node.member(id).state.kind === "self" || node.member(id).clockOffset);
    await time.skipWhile(() => !this.#running.every(knowsAll));
    // A node serves only when all peers have reported on its disk, or have had the time to.
    if (ids.length < this.#members.length) await this.advanceTime(PEER_REPORTS_MS_MAX);
    else await time.until(Promise.all(this.#running.map((node) => node.startupChecked())));
  }

  get #running(): readonly Node[] {
    return this.#members.flatMap(({ node }) => node ?? []);
  }

  #member(id: string): MemoryNode {
    const member = this.#members.find((each) => each.id === id);
    if (member !== undefined) return member;
    const ids = this.#members.map((each) => each.id).join(", ");
    throw new KvError("option-invalid", `there is no node ${excerpt(id)}; the nodes are ${ids}`);
  }
}

function newWorld(clusterConfig: ClusterConfig, behindMs = 0): World {
  return { time: new SkippingTime(behindMs), network: new InProcessNetwork(), clusterConfig };
}
