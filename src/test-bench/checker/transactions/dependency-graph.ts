import { describe, type Report, type Transaction } from "../transaction.ts";

/** A transaction that certainly has a place in the serial order. */
export class Vertex {
  readonly transaction: Transaction;
  readonly edges: Edge[] = [];
  /** It took effect after the call of each of its ancestors, and before the response of each descendant. */
  earliest: number;
  latest: number;
  /** Its position in a topological order. */
  rank = 0;

  constructor(transaction: Transaction) {
    this.transaction = transaction;
    this.earliest = transaction.call;
    this.latest = transaction.end ?? Infinity;
  }
}

/** `from` must come before `to`. The reasons are Adya's write, read and anti-dependencies. */
interface Edge {
  readonly from: Vertex;
  readonly to: Vertex;
  readonly key: string;
  readonly reason: keyof typeof REASONS;
}

const REASONS = {
  ww: "wrote an earlier version of KEY than",
  wr: "wrote KEY before it was seen by",
  rw: "saw KEY before the write of",
};
const EDGES_SHOWN_MAX = 6;

export function addEdge(
  edge: Record<"from" | "to", Vertex | undefined> & Pick<Edge, "key" | "reason">,
): void {
  const { from, to } = edge;
  if (from !== undefined && to !== undefined && from !== to) from.edges.push({ ...edge, from, to });
}

/**
 * Orders the vertices and narrows their times. Real-time order needs no edges: it is violated exactly if a path leads to
 * a transaction that had ended before the path's first one was called.
 * @returns false, after a report, if no order exists
 */
export function order(vertices: readonly Vertex[], report: Report): boolean {
  const waiting = new Map(vertices.map((it) => [it, 0]));
  for (const { to } of vertices.flatMap(({ edges }) => edges))
    waiting.set(to, (waiting.get(to) ?? 0) + 1);
  const sorted = vertices.filter((it) => waiting.get(it) === 0);
  for (const [rank, vertex] of sorted.entries()) {
    waiting.delete(vertex);
    vertex.rank = rank;
    for (const { to } of vertex.edges) {
      to.earliest = Math.max(to.earliest, vertex.earliest);
      waiting.set(to, (waiting.get(to) ?? 0) - 1);
      if (waiting.get(to) === 0) sorted.push(to);
    }
  }
  if (waiting.size > 0) {
    explain("The dependencies form a cycle", shortCycle([...waiting.keys()]), "", report);
    return false;
  }
  for (const vertex of sorted.toReversed())
    for (const { to } of vertex.edges) vertex.latest = Math.min(vertex.latest, to.latest);
  const late = sorted.findLast(({ transaction, latest }) => transaction.call > latest);
  if (late === undefined) return true;
  const path = shortestPath(late, (it) => (it.transaction.end ?? Infinity) < late.transaction.call);
  const ending = ", which had ended before the first of these was called";
  explain("The dependencies contradict real time", path, ending, report);
  return false;
}

/** Whether every valid order has `a` before `b`, according to the latest call of `order`. */
export function precedes(a: Vertex, b: Vertex): boolean {
  if (a.latest < b.earliest) return true;
  const mayLeadToB = (it: Vertex): boolean => it.rank < b.rank && it.earliest <= b.earliest;
  return shortestPath(a, (it) => it === b, mayLeadToB).length > 0;
}

/** @returns no edges if there is no path */
function shortestPath(
  start: Vertex,
  isGoal: (vertex: Vertex) => boolean,
  mayPass: (vertex: Vertex) => boolean = () => true,
): readonly Edge[] {
  const reachedBy = new Map<Vertex, Edge | undefined>([[start, undefined]]);
  for (const vertex of reachedBy.keys()) {
    for (const edge of vertex.edges) {
      if (isGoal(edge.to)) {
        const path = [edge];
        for (let it = reachedBy.get(vertex); it; it = reachedBy.get(it.from)) path.push(it);
        return path.reverse();
      }
      if (!reachedBy.has(edge.to) && mayPass(edge.to)) reachedBy.set(edge.to, edge);
    }
  }
  return [];
}

/** Each vertex that the sort left over has a predecessor among them, so walking backwards ends on a cycle. */
function shortCycle(left: readonly Vertex[]): readonly Edge[] {
  const before = new Map(left.flatMap(({ edges }) => edges.map(({ from, to }) => [to, from])));
  const walked = new Set<Vertex>();
  let vertex = left[0];
  for (; vertex !== undefined && !walked.has(vertex); vertex = before.get(vertex))
    walked.add(vertex);
  return vertex === undefined ? [] : shortestPath(vertex, (it) => it === vertex);
}

function explain(problem: string, path: readonly Edge[], ending: string, report: Report): void {
  const [first] = path;
  if (first === undefined) return report("", [], `${problem}.`);
  const shown = path.filter((_, i) => i < EDGES_SHOWN_MAX - 1 || i === path.length - 1);
  const keys = shown.map(({ key }) => key);
  const links = shown.map(({ to, key, reason }, i) => {
    const skipped = i === shown.length - 1 ? path.length - shown.length : 0;
    const gap = skipped > 0 ? `leads through ${skipped} more to one that ` : "";
    const verb = REASONS[reason].replace("KEY", () => JSON.stringify(key));
    return `${gap}${verb} ${describe(to.transaction, keys)}`;
  });
  const proof = [first.from, ...shown.map(({ to }) => to)].map((it) => it.transaction);
  const start = describe(first.from.transaction, keys);
  report(first.key, proof, `${problem}: ${start} ${links.join(", which ")}${ending}.`);
}
