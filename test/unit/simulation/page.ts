import "../../../src/pages/playground/polyfills.ts";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey, parseNodeId } from "../../../src/core/ids.ts";
import type { ConfigChange } from "../../../src/core/layout/config-change.ts";
import type { Condition } from "../../../src/core/version/strong/condition.ts";
import { Node } from "../../../src/node/wiring/node.ts";
import type { ServedNode } from "../../../src/ports/served-node.ts";
import type { ReadRequest } from "../../../src/ports/operations.ts";
import { clusterConfigOf } from "../../../src/simulation/founders.ts";
import { Machine } from "../../../src/simulation/machine.ts";
import { InProcessNetwork } from "../../../src/simulation/adapters/in-process-network.ts";
import { MemoryDisk } from "../../../src/simulation/adapters/memory-disk.ts";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { VirtualTime } from "../../../src/simulation/adapters/virtual-clock.ts";

interface Write {
  /** The coordinator's number, starting at 1. */
  readonly node: number;
  /** Bucket and key, with a slash between them. */
  readonly at: string;
  readonly value: string;
  readonly condition?: Condition;
}

/** A three-node cluster that a web page can drive. Nodes are numbered from 1. */
export class Cluster {
  readonly #time: VirtualTime;
  readonly #clusterConfig = clusterConfigOf(["n1", "n2", "n3"].map(parseNodeId));
  readonly #machines: readonly Machine[];

  /** @param drain as in {@link VirtualTime} */
  constructor(drain: () => Promise<void>) {
    this.#time = new VirtualTime({ drain });
    const modules = { time: this.#time, network: new InProcessNetwork() };
    const rng = new SeededRng(1);
    this.#machines = this.#clusterConfig.layout.members.map(
      ({ id }) => new Machine({ id }, { ...modules, rng: rng.fork(id) }, new MemoryDisk()),
    );
  }

  /** Starts nodes, and lets time pass until they can serve. */
  async start(...numbers: readonly number[]): Promise<void> {
    const machines = numbers.map((number) => this.#machine(number));
    await this.#time.settled(Promise.all(machines.map((machine) => this.#run(machine))));
    await this.#time.runUntil(() => machines.every((machine) => this.#isReady(machine)));
  }

  #isReady({ id, isInSync, node }: Machine): boolean {
    const peers = this.#machines.filter((peer) => peer.isUp && peer.id !== id);
    return isInSync && peers.every((peer) => node?.member(peer.id).state.kind === "connected");
  }

  #run(machine: Machine): Promise<void> {
    return machine.run(async (options, equipment) => {
      const node = await Node.open(options, {
        ...equipment,
        clusterConfig: this.#clusterConfig,
        onStorageError: () => machine.kill(),
      });
      await node.startupChecked();
      return node;
    });
  }

  kill(number: number): void {
    this.#machine(number).kill();
  }

  /** Creates a bucket that is named after its mode. */
  async addBucket(mode: "siblings" | "strong"): Promise<void> {
    const change: ConfigChange = {
      kind: "put",
      name: parseBucketName(mode),
      properties: { mode },
      expect: "absent",
    };
    await this.#time.settled(this.#node(1).change(change));
  }

  /** Runs the writes concurrently. */
  async put(...writes: readonly Write[]): Promise<void> {
    const results = writes.map(({ node, at, value, condition }) =>
      this.#node(node).operations.write({
        ...requestOf(at),
        content: { value: utf8(value), contentType: undefined, contentEncoding: undefined },
        w: undefined,
        durability: undefined,
        ttlSeconds: undefined,
        writeId: undefined,
        attempt: 1,
        condition,
      }),
    );
    await this.#time.settled(Promise.all(results));
  }

  /** All values of a key. */
  async get(number: number, at: string): Promise<readonly (string | undefined)[]> {
    const read = this.#node(number).operations.read({ ...requestOf(at), r: undefined });
    const { siblings, version } = await this.#time.settled(read);
    const versions = siblings.length > 0 ? siblings : [version];
    return versions.map((it) => it?.content && utf8Text(it.content.value));
  }

  async list(number: number, bucket: string): Promise<readonly (string | undefined)[]> {
    const list = this.#node(number).operations.list({
      bucket: parseBucketName(bucket),
      prefix: utf8(""),
      cursor: undefined,
      limit: 10,
      r: undefined,
      timeoutMs: undefined,
    });
    const { keys } = await this.#time.settled(list);
    return keys.map(utf8Text);
  }

  #machine(number: number): Machine {
    const machine = this.#machines[number - 1];
    if (machine === undefined) throw new Error(`there is no machine ${number}`);
    return machine;
  }

  #node(number: number): ServedNode {
    const { node } = this.#machine(number);
    if (node === undefined) throw new Error(`node ${number} does not run`);
    return node;
  }
}

function requestOf(at: string): Pick<ReadRequest, "bucket" | "key" | "timeoutMs"> {
  const [bucket = "", key = ""] = at.split("/");
  return { bucket: parseBucketName(bucket), key: parseKey(utf8(key)), timeoutMs: undefined };
}
