import type { NodeReport } from "../../node/nodes-response.ts";

export interface Facts {
  /** The release that all nodes run; undefined if they run different ones. */
  readonly release: string | undefined;
  /** The details of each node, such as its zone. Empty if no node has any. */
  readonly byNode: ReadonlyMap<string, string>;
}

/** Collects the details in which the nodes differ. */
export function factsOf(nodes: readonly NodeReport[]): Facts {
  const releases = new Set(nodes.flatMap(({ status }) => status?.version ?? []));
  const [release] = releases.size === 1 ? releases : [];
  // The peers of a node that is down still know its zone.
  const zones = new Map(
    nodes.flatMap(({ status }) => status?.members.map(({ id, zone }) => [id, zone] as const) ?? []),
  );
  const facts = nodes.map(({ node, status }) => {
    const details = [
      zones.get(node),
      status?.role === "coordinator" ? "coordinator-only" : undefined,
      release === undefined ? status?.version : undefined,
    ];
    return [node, details.filter((fact) => typeof fact === "string").join(" · ")] as const;
  });
  const hasDetails = facts.some(([, text]) => text !== "");
  return { release, byNode: new Map(hasDetails ? facts : []) };
}
