import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { decodeRequest, type PeerRequest } from "../../../../src/core/messages/request.ts";
import type { Message } from "../../../../src/simulation/adapters/in-process-network.ts";
import {
  LATENCY_MS,
  VirtualCluster,
  writeIdOf,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

export const MODES = ["lww", "siblings", "strong"] as const;
export const FIRST = { writeId: writeIdOf("the-write") };
export const RETRY = { ...FIRST, attempt: 2 };
/** More than a record lists. */
const BUSY_WRITES = 40;

/** A cluster with a key whose first replica is n1. */
export async function open(mode: (typeof MODES)[number], options: VirtualClusterOptions = {}) {
  const cluster = await VirtualCluster.open({ bucket: { mode }, ...options });
  const key = cluster.keyReplicatedOn(...cluster.nodes);
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  return {
    cluster,
    key,
    n1,
    n2,
    n3,
    overwrite: async (via: VirtualNode, count = BUSY_WRITES): Promise<void> => {
      for (let i = 1; i <= count; i++) await cluster.run(via.put(key, `later ${i}`));
    },
    /** The key's values on all replicas together. */
    values: async (): Promise<readonly (string | undefined)[]> => {
      await cluster.time.advance(1_000);
      const { siblings, version } = await cluster.run(
        n3.get(key, { r: mode === "strong" ? undefined : 3 }),
      );
      const versions = siblings.length === 0 ? [version] : siblings;
      return versions.flatMap((each) => (each?.content ? [utf8Text(each.content.value)] : []));
    },
    /** Delays the matching requests until the returned function is called. */
    hold: (matches: (request: PeerRequest, message: Message) => boolean): (() => void) => {
      const { promise: released, resolve: release } = Promise.withResolvers<void>();
      cluster.deliveryPolicy = (message) =>
        message.leg === "request" && matches(decodeRequest(message.payload).request, message)
          ? [released]
          : [LATENCY_MS];
      return () => {
        cluster.deliveryPolicy = () => [LATENCY_MS];
        release();
      };
    },
    async isolate(node: VirtualNode): Promise<void> {
      cluster.cut([node], cluster.nodes);
      await cluster.time.advance(100);
    },
    async rejoin(node: VirtualNode): Promise<void> {
      cluster.heal([node], cluster.nodes);
      await cluster.untilConnected();
      await cluster.time.advance(1_000);
    },
    async restart(...nodes: readonly VirtualNode[]): Promise<void> {
      for (const node of nodes) node.losePower();
      await cluster.run(Promise.all(nodes.map((node) => node.start())));
      await cluster.time.advance(3_000);
    },
  };
}
