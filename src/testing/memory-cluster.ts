import { Buffer } from "node:buffer";
import { targetOf } from "../coordinator/target.ts";
import { assert } from "../core/assert.ts";
import { parseProperties } from "../core/buckets/bucket-properties.ts";
import { excerpt, hasCode, KvError } from "../core/errors.ts";
import { parseBucketName, parseKey, parseNodeId, type NodeId } from "../core/ids.ts";
import type { BucketChange } from "../core/layout/bucket-change.ts";
import type { ClusterConfig } from "../core/layout/cluster-config.ts";
import type { ConfigChange } from "../core/layout/config-change.ts";
import type { KvRecord } from "../core/version/record.ts";
import type { Node } from "../node/wiring/node.ts";
import { PEER_REPORTS_MS_MAX } from "../node/cluster/resync/resync.ts";
import { additionOf, clusterConfigOf } from "../simulation/founders.ts";
import { ClientLosses, type Loss } from "./client-losses.ts";
import { until } from "./cluster-time.ts";
import { converge, settle, unreadiness } from "./settling.ts";
import { LinkFaults } from "./link-faults.ts";
import { MemoryNode, type MemoryNodeOptions, type World } from "./memory-node.ts";
import { MACHINES_MAX, type Surroundings } from "./surroundings.ts";

/**
 * A long advance is a pause of all machines, followed by this many steps. In these the nodes recover as from any pause:
 * they renew their configuration leases, trust their client connections again, revoke ended leases and log expiries.
 */
const RECOVERY_STEPS = 8;
const STEP_MS = 1_000;
/** A new cluster starts this far in the past, so that the waits that it skips do not leave its clock ahead. */
const FOUNDING_MS = 1_000;
/** A change that a member misses takes effect after 10 s, when that member's configuration lease has expired. */
const CHANGE_MS_MAX = 15_000;
/** Enough for a resync and a rebalance. */
const RECOVERY_MS_MAX = 300_000;

export interface MemoryClusterOptions {
  readonly nodes: number;
  readonly buckets: Readonly<Record<string, unknown>>;
  readonly antiEntropy: boolean;
  readonly hints: boolean;
}

export interface Roster {
  /** Of every machine, by node id. */
  readonly urls: ReadonlyMap<string, string>;
  /** The members once the current rebalance has finished. */
  readonly nodes: readonly string[];
}

/**
 * The nodes of a test cluster. Its methods must not overlap.
 *
 * A write returns after W acknowledgements, while it is still on its way to the other replicas. So each fault first
 * drains the messages in flight. Otherwise chance would decide which replicas have the test's last write.
 */
export class MemoryCluster {
  readonly #surroundings: Surroundings;
  readonly #options: MemoryNodeOptions;
  readonly #buckets: readonly BucketChange[];
  readonly #losses = new ClientLosses();
  readonly #founders: readonly MemoryNode[];
  /** Every machine that was ever needed, n1 first. Each keeps its port through a reset. */
  readonly #pool: MemoryNode[] = [];
  /** The founders, and the machines that were added since the last reset. Some may have left the cluster. */
  #machines: readonly MemoryNode[];
  #world: World;

  constructor(
    { nodes, buckets, antiEntropy, hints }: MemoryClusterOptions,
    surroundings: Surroundings,
  ) {
    this.#surroundings = surroundings;
    this.#buckets = Object.entries(buckets).map(([name, settings]) => ({
      kind: "put",
      name: parseBucketName(name),
      properties: parseProperties(settings),
      expect: "any",
    }));
    this.#options = {
      ...surroundings.nodeOptions,
      hasHints: hints,
      ...(!antiEntropy && { antiEntropyKeysPerSecond: 0 }),
    };
    this.#world = this.#newWorld(FOUNDING_MS);
    this.#founders = Array.from({ length: nodes }, () => this.#newMachine());
    this.#machines = this.#founders;
  }

  get roster(): Roster {
    const layout = this.#newestConfig?.layout;
    return {
      urls: new Map(this.#machines.map(({ id, url }) => [id, url])),
      nodes: (layout?.transfer?.to ?? this.#members).map(({ id }) => id),
    };
  }

  async open(): Promise<void> {
    for (const founder of this.#founders) await founder.listen();
    await this.#start(this.#founders);
    await this.#untilReady();
    const { time } = this.#world;
    for (const change of this.#buckets) await until(time, this.#first.change(change));
    await this.#untilReady();
    for (const founder of this.#founders) founder.saveDisk();
    await time.jump(Math.max(0, Date.now() - time.wallMs()));
  }

  /** Restarts the founders on their saved disks. The cluster keeps its identity, to which `discoverNodes` pins a client. */
  async reset(): Promise<void> {
    this.kill();
    this.#machines = this.#founders;
    this.#losses.heal();
    this.#world.time.stop();
    this.#world = this.#newWorld(0);
    for (const machine of this.#pool) machine.restore(this.#world);
    await this.#start(this.#founders);
    await this.#untilReady();
  }

  /** Stops all nodes at once. */
  kill(): void {
    for (const machine of this.#machines) machine.kill();
  }

  async advanceTime(ms: number): Promise<void> {
    const { time } = this.#world;
    const steps = Math.min(RECOVERY_STEPS, Math.floor(ms / STEP_MS));
    for (const stepMs of [ms - steps * STEP_MS, ...Array<number>(steps).fill(STEP_MS)])
      await time.jump(stepMs);
  }

  async setClockOffset(id: string, ms: number): Promise<void> {
    const member = this.#member(id);
    await this.#world.time.drain();
    member.wallOffsetMs = ms;
    await settle(this.#members, this.#world);
  }

  async stopNode(id: string): Promise<void> {
    const member = this.#member(id);
    await this.#inject(() => member.kill());
  }

  async cutPower(ids: readonly string[]): Promise<void> {
    const members = ids.map((id) => this.#member(id));
    await this.#inject(() => {
      for (const member of members) member.cutPower();
    });
  }

  async wipeNode(id: string): Promise<void> {
    const member = this.#member(id);
    await this.#inject(() => member.wipe());
  }

  async startNode(id: string): Promise<void> {
    const member = this.#member(id);
    if (member.state === "paused") throw invalid(`${id} is paused, not stopped: call resumeNode`);
    if (member.state === "stopped") await this.#start([member]);
  }

  async pauseNode(id: string): Promise<void> {
    const member = this.#startedMember(id);
    await this.#inject(() => member.pause());
  }

  async resumeNode(id: string): Promise<void> {
    this.#startedMember(id).resume();
    await settle(this.#members, this.#world);
  }

  async addNode(): Promise<string> {
    const coordinator = this.#bestConnected;
    const before = this.#machines;
    if (before.length === MACHINES_MAX)
      throw invalid(`a test cluster has at most ${MACHINES_MAX} nodes, with those that have left`);
    let machine = this.#pool[before.length];
    if (machine === undefined) await (machine = this.#newMachine()).listen();
    const { time } = this.#world;
    const peers = clusterConfigOf([...this.#members, machine].map(({ id }) => id));
    this.#machines = [...before, machine];
    await until(time, machine.start(peers));
    try {
      await this.#change(coordinator, additionOf(machine));
    } catch (error) {
      // After any other error, the node may yet become a member.
      if (hasCode(error, "members-refused") || hasCode(error, "members-missing")) {
        machine.restore(this.#world);
        this.#machines = before;
      }
      throw error;
    }
    return machine.id;
  }

  async removeNode(id: string): Promise<void> {
    await this.#change(this.#bestConnected, { kind: "remove-member", id: this.#member(id).id });
  }

  async lose(loss: Loss): Promise<void> {
    for (const id of loss.nodes ?? []) this.#member(id);
    await this.#inject(() => this.#losses.add(loss));
  }

  async partition(named: readonly (readonly string[])[]): Promise<void> {
    const groups = named.map((group) => group.map((id) => this.#member(id).id));
    const ids = this.#machines.map(({ id }) => id);
    groups.push(ids.filter((id) => !groups.flat().includes(id)));
    const links = ids
      .flatMap((from) => ids.map((to) => [from, to] as const))
      .filter(([from, to]) => from !== to);
    const isInGroup = (link: readonly NodeId[]): boolean =>
      groups.some((group) => link.every((id) => group.includes(id)));
    if (links.every(isInGroup))
      throw invalid("this partition would cut no link, because every two nodes share a group");
    await this.#inject(() => {
      for (const link of links) this.#world.links[isInGroup(link) ? "uncut" : "cut"](...link);
    });
    await settle(this.#members, this.#world);
  }

  async isolate(id: string): Promise<void> {
    const member = this.#member(id);
    const others = this.#machines.filter((other) => other !== member);
    if (others.length === 0) throw invalid(`${id} is the only node, so it has no link to cut`);
    await this.#inject(() => {
      for (const other of others) {
        this.#world.links.cut(member.id, other.id);
        this.#world.links.cut(other.id, member.id);
      }
    });
  }

  async cut(from: string, to: string): Promise<void> {
    const link = this.#link(from, to);
    await this.#inject(() => this.#world.links.cut(...link));
  }

  async delay(from: string, to: string, ms: number): Promise<void> {
    const link = this.#link(from, to);
    await this.#inject(() => this.#world.links.delay(...link, ms));
    await settle(this.#members, this.#world);
  }

  async heal(): Promise<void> {
    this.#losses.heal();
    await this.#inject(() => this.#world.links.heal());
    await settle(this.#members, this.#world);
  }

  async recover(): Promise<void> {
    await this.#inject(() => {
      this.endFaults();
      this.#losses.resetSilenced();
    });
    await this.#start(this.#members.filter(({ state }) => state === "stopped"));
    await this.#untilReady();
  }

  /** Heals the network, resumes the paused nodes and corrects the clocks, without waiting for the effects. */
  endFaults(): void {
    this.#losses.heal();
    this.#world.links.heal();
    for (const member of this.#machines) {
      member.wallOffsetMs = 0;
      member.resume();
    }
  }

  async converge(): Promise<void> {
    const { links, time } = this.#world;
    if (links.example !== undefined)
      throw invalid(`the replicas cannot converge while ${links.example}: call heal first`);
    for (const { id, node, state } of this.#members) {
      // Such a node coordinates nothing, and so cannot repair a `strong` key.
      if (node?.clockProblem !== undefined)
        throw invalid(
          `the replicas cannot converge while the clock of ${id} is skewed: call setClockOffset with 0 for each clock that you have set`,
        );
      if (state === "running") continue;
      const method = state === "paused" ? "resumeNode" : "startNode";
      throw invalid(`the replicas cannot converge while ${id} is ${state}: call ${method} first`);
    }
    await this.#untilReady();
    await converge(this.#first, time);
  }

  /** @returns the values on each replica's disk, in the order of their bytes; null, which comes first, is a tombstone */
  async replicas(
    bucketName: string,
    keyBytes: Uint8Array,
  ): Promise<ReadonlyMap<string, readonly (Uint8Array | null)[]>> {
    const [bucket, key] = [parseBucketName(bucketName), parseKey(keyBytes)];
    await this.#world.time.drain();
    const newest = this.#newestConfig;
    assert(newest !== undefined, "a node has run");
    const { preferenceList, key: address } = targetOf(newest, { bucket, key });
    const replicas = this.#members.filter(({ id }) => preferenceList.includes(id));
    return new Map(replicas.map((each) => [each.id, valuesOf(each.storedRecord(address))]));
  }

  async #inject(fault: () => void): Promise<void> {
    await this.#world.time.drain();
    fault();
    await this.#world.time.drain();
  }

  /** Resolves when the nodes serve, as far as the faults allow. */
  async #start(stopped: readonly MemoryNode[]): Promise<void> {
    const { links, time } = this.#world;
    const peers = clusterConfigOf(this.#members.map(({ id }) => id));
    await until(time, Promise.all(stopped.map((member) => member.start(peers))));
    await settle(this.#members, this.#world);
    // A node serves only when all peers have reported on its disk, or have had the time to. It also needs a
    // configuration lease, or it would fail in another way than its peers if the test cut it off next.
    const limit = time.now() + PEER_REPORTS_MS_MAX;
    const hasFault =
      links.example !== undefined || this.#members.some(({ state }) => state !== "running");
    if (hasFault) return await this.advanceTime(PEER_REPORTS_MS_MAX);
    let isChecked = false;
    void Promise.all(this.#running.map((node) => node.startupChecked())).then(
      () => (isChecked = true),
    );
    const isServing = (): boolean => isChecked && this.#running.every((node) => node.canCoordinate);
    await time.skipWhile(() => !isServing() && time.now() < limit);
  }

  async #untilReady(): Promise<void> {
    const { time } = this.#world;
    const limit = time.now() + RECOVERY_MS_MAX;
    await time.skipWhile(
      () => unreadiness(this.#members) !== undefined && time.now() < limit,
      Infinity,
    );
    const reason = unreadiness(this.#members);
    if (reason !== undefined && time.now() >= limit)
      throw new Error(
        `the test cluster is not ready after ${RECOVERY_MS_MAX / 1_000} s: ${reason}`,
      );
  }

  async #change(coordinator: Node, change: ConfigChange): Promise<void> {
    const { time } = this.#world;
    await time.drain();
    await until(time, coordinator.change(change, CHANGE_MS_MAX));
    await settle(this.#members, this.#world);
  }

  #newMachine(): MemoryNode {
    const id = parseNodeId(`n${this.#pool.length + 1}`);
    const modules = { losses: this.#losses, surroundings: this.#surroundings, world: this.#world };
    const machine = new MemoryNode(id, this.#options, modules);
    this.#pool.push(machine);
    return machine;
  }

  #newWorld(behindMs: number): World {
    const [time, network] = [this.#surroundings.time(behindMs), this.#surroundings.network()];
    return { time, network, links: new LinkFaults({ network, time }) };
  }

  /** A node that is cut off may have an older one. A node that is not yet a member has none of the cluster's. */
  get #newestConfig(): ClusterConfig | undefined {
    let newest: ClusterConfig | undefined;
    for (const { clusterConfig } of this.#machines)
      if (clusterConfig !== undefined && clusterConfig.version > (newest?.version ?? -1))
        newest = clusterConfig;
    return newest;
  }

  /** With those that are joining or leaving. */
  get #members(): readonly MemoryNode[] {
    const members = this.#newestConfig?.layout.members;
    return this.#machines.filter(({ id }) => members?.some((member) => member.id === id) ?? true);
  }

  /** The node that an operator would ask for a change. */
  get #bestConnected(): Node {
    const running = this.#members.filter(({ state }) => state === "running");
    const reachOf = ({ id, node }: MemoryNode): number =>
      node?.canCoordinate === true
        ? running.filter((to) => this.#world.links.roundTripMs(id, to.id) < Infinity).length
        : 0;
    const node = running.toSorted((a, b) => reachOf(b) - reachOf(a))[0]?.node;
    if (node === undefined) throw invalid("no node is running: call startNode or resumeNode first");
    return node;
  }

  get #running(): readonly Node[] {
    return this.#members.flatMap(({ node }) => node ?? []);
  }

  get #first(): Node {
    const [first] = this.#running;
    assert(first !== undefined, "a node is running");
    return first;
  }

  #link(from: string, to: string): readonly [NodeId, NodeId] {
    const link = [this.#member(from).id, this.#member(to).id] as const;
    if (from === to) throw invalid(`a link joins two nodes, but both ends are ${from}`);
    return link;
  }

  #startedMember(id: string): MemoryNode {
    const member = this.#member(id);
    if (member.state === "stopped") throw invalid(`${id} is stopped: call startNode first`);
    return member;
  }

  #member(id: string): MemoryNode {
    const member = this.#members.find((each) => each.id === id);
    if (member !== undefined) return member;
    const ids = this.#members.map((each) => each.id).join(", ");
    if (this.#machines.some((each) => each.id === id))
      throw invalid(`${id} is not a member; the nodes are ${ids}`);
    throw invalid(`there is no node ${excerpt(id)}; the nodes are ${ids}`);
  }
}

function valuesOf(record: KvRecord | undefined): readonly (Uint8Array | null)[] {
  const contents = (record?.versions ?? []).map(({ content }) => content);
  // Copies, because a view would take its whole buffer to the other thread.
  const values = contents.flatMap((content) => (content ? [Uint8Array.from(content.value)] : []));
  const tombstones = contents.filter((content) => content === undefined).map(() => null);
  return [...tombstones, ...values.toSorted((a, b) => Buffer.compare(a, b))];
}

function invalid(detail: string): KvError {
  return new KvError("option-invalid", detail);
}
