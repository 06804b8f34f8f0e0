import type { HeapProfiler, Profiler } from "node:inspector";
import type { ProfileKind } from "../../../ports/debug.ts";

type HeapNode = Omit<HeapProfiler.SamplingHeapProfileNode, "children"> & {
  id: number;
  children: HeapNode[];
};

interface HeapProfile {
  readonly head: HeapNode;
  readonly samples: readonly { readonly nodeId: number }[];
}

/** Separates the node ids of the processes. No profile has so many nodes. */
const ID_STRIDE = 10_000_000;

/** Joins the profiles of a member and its workers under one root. In a CPU profile, they follow each other in time. */
export function mergeProfiles(
  kind: ProfileKind,
  own: object,
  ofWorkers: readonly object[],
): object {
  if (kind === "heap") return (ofWorkers as HeapProfile[]).reduce(appendHeap, own as HeapProfile);
  return (ofWorkers as Profiler.Profile[]).reduce(appendCpu, own as Profiler.Profile);
}

function appendCpu(sum: Profiler.Profile, next: Profiler.Profile, at: number): Profiler.Profile {
  const [root, ...known] = sum.nodes;
  if (root === undefined) return next;
  const idOf = (id: number): number =>
    id === next.nodes[0]?.id ? root.id : id + (at + 1) * ID_STRIDE;
  const [nextRoot, ...added] = next.nodes.map((node) => ({
    ...node,
    id: idOf(node.id),
    children: node.children?.map(idOf) ?? [],
  }));
  return {
    nodes: [
      { ...root, children: (root.children ?? []).concat(nextRoot?.children ?? []) },
      ...known,
      ...added,
    ],
    startTime: sum.startTime,
    endTime: sum.endTime + next.endTime - next.startTime,
    samples: (sum.samples ?? []).concat(next.samples?.map(idOf) ?? []),
    // The first delta is the profiler's start, which must not count for the previous process's last sample.
    timeDeltas: (sum.timeDeltas ?? []).concat(
      next.timeDeltas?.map((delta, i) => (i === 0 ? 0 : delta)) ?? [],
    ),
  };
}

function appendHeap({ head, samples }: HeapProfile, next: HeapProfile, at: number): HeapProfile {
  const idOf = (id: number): number => id + (at + 1) * ID_STRIDE;
  const moved = (node: HeapNode): HeapNode => ({
    ...node,
    id: idOf(node.id),
    children: node.children.map(moved),
  });
  return {
    head: { ...head, children: [...head.children, moved(next.head)] },
    samples: samples.concat(next.samples.map((one) => ({ ...one, nodeId: idOf(one.nodeId) }))),
  };
}
