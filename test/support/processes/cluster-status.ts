import { waitFor } from "./real-kv.ts";
import type { ClusterStatus } from "../../../src/client/client.ts";
import type { MirrorStatus } from "../../../src/core/mirror/status.ts";

/** The status that a node reports in a healthy three-node cluster. */
export function statusOf(node: string, fields: Partial<ClusterStatus> = {}): ClusterStatus {
  return {
    clusterId: "c1",
    node,
    version: "0.1.0",
    state: "ready",
    epoch: 1,
    epochHash: "89abcdef",
    documentVersion: 1,
    partitions: 256,
    members: ["n1", "n2", "n3"].map((id) => ({
      id,
      zone: null,
      peerAddress: `10.0.0.${id.slice(1)}:7180`,
      state: id === node ? "self" : "connected",
      reason: null,
      clockOffsetMs: id === node ? null : 2,
    })),
    clockProblem: null,
    clockOffsetMaxMs: 500,
    resync: null,
    buckets: [],
    ...fields,
  };
}

/** A healthy target of the bucket `shop`. */
export function mirrorStatusOf(fields: Partial<MirrorStatus> = {}): MirrorStatus {
  return {
    bucket: "shop",
    role: "target",
    state: "active",
    writable: false,
    peerUrls: ["http://127.0.0.1:7280"],
    epoch: 1,
    revision: 3,
    lagSeconds: 0.5,
    peerLagSeconds: null,
    completeUpToMs: 1_000,
    receivedRecords: 7,
    retainedBytes: 0,
    retainedBytesMax: 100,
    clockOffsetMs: -20,
    worker: "n1",
    problem: null,
    ...fields,
  };
}

interface Nodes {
  readonly nodes: readonly {
    readonly node: string;
    readonly process?: { readonly address: string; readonly workers?: readonly number[] };
  }[];
}

/** Waits until the node has `count` ready workers, none of them in `without`. @returns their process ids */
export function waitForWorkers(
  url: string,
  count: number,
  { without = [] }: { readonly without?: readonly number[] } = {},
): Promise<readonly number[]> {
  return waitFor(`${count} workers at ${url}`, async () => {
    const request = fetch(`${url}/v1/nodes`, { headers: { connection: "close" } });
    // The connection may go to a worker that has just been killed.
    const body = await request.then((response) => response.json()).catch(() => ({ nodes: [] }));
    const own = (body as Nodes).nodes.find(({ process }) => url.endsWith(`/${process?.address}`));
    const pids = own?.process?.workers ?? [];
    return pids.length === count && !pids.some((pid) => without.includes(pid)) ? pids : undefined;
  });
}
