import type { NodeReport } from "../../node/nodes-response.ts";

export interface Facts {
  /** The release that all nodes run; undefined: they run several. */
  readonly release: string | undefined;
  /** What is to be told of each node, as its zone. Empty if there is nothing to tell of any. */
  readonly byNode: ReadonlyMap<string, string>;
}

/** What tells the nodes apart. */
export function factsOf(nodes: readonly NodeReport[]): Facts {
  const releases = new Set(nodes.flatMap(({ status }) => status?.version ?? []));
  const [release] = releases.size === 1 ? releases : [];
  // Of a node that is down, the others know where it stands.
  const zones = new Map(
    nodes.flatMap(({ status }) => status?.members.map(({ id, zone }) => [id, zone] as const) ?? []),
  );
  const facts = nodes.map(({ node, status }) => {
    const told = [
      zones.get(node),
      status?.role === "coordinator" ? "coordinator-only" : undefined,
      release === undefined ? status?.version : undefined,
    ];
    return [node, told.filter((fact) => typeof fact === "string").join(" · ")] as const;
  });
  const isTold = facts.some(([, text]) => text !== "");
  return { release, byNode: new Map(isTold ? facts : []) };
}
