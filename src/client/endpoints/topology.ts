import { CLUSTER_HEADER, type NodeRoutes } from "../../core/node-routes.ts";
import type { ClientLimits } from "../options.ts";
import { memberUrlsIn, routesIn } from "../responses/routing.ts";
import type { HttpResponse } from "../responses/response.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { exchange } from "./exchange.ts";

const PROBE_TIMEOUT_MS = 2_000;

export interface EndpointRoutes {
  readonly endpoint: Endpoint;
  readonly routes: NodeRoutes;
}

interface Probed {
  /** The endpoints that are members. */
  readonly nodes: readonly EndpointRoutes[];
  /** Whether a proxy, a coordinator-only node or a node of an older release has responded. */
  readonly hasOthers: boolean;
}

/** Finds out which node each endpoint is. With `discoverNodes`, it also keeps an endpoint for each other member. */
export class Topology {
  readonly #discovers: boolean;
  readonly #endpoints: EndpointSet;
  /** By member id. */
  readonly #discovered = new Map<string, Endpoint>();

  constructor({ discoverNodes }: Pick<ClientLimits, "discoverNodes">, endpoints: EndpointSet) {
    this.#discovers = discoverNodes;
    this.#endpoints = endpoints;
  }

  /** Never rejects. An endpoint that does not respond is left out. */
  async probe(bucket: string): Promise<Probed> {
    const path = `/v1/routing/${bucket}`;
    const responses = await Promise.all(
      this.#endpoints.all.map(async (endpoint) => ({
        endpoint,
        response: await get(endpoint, path),
      })),
    );
    const known: EndpointRoutes[] = [];
    let hasOthers = false;
    for (const { endpoint, response } of responses) {
      if (response === undefined) continue;
      const routes = routesIn(response);
      if (routes !== undefined) known.push({ endpoint, routes });
      hasOthers ||= routes?.direct !== true;
    }
    if (this.#discovers) known.push(...(await this.#discover(known, path)));
    const { all } = this.#endpoints;
    const nodes = known.filter(({ endpoint, routes }) => routes.direct && all.includes(endpoint));
    return { nodes, hasOthers };
  }

  /** @param known the configured endpoints come first @returns the endpoints that were added */
  async #discover(known: readonly EndpointRoutes[], path: string): Promise<EndpointRoutes[]> {
    const cluster = known[0]?.routes.cluster;
    const ours = known.filter(({ routes }) => routes.cluster === cluster);
    // A node that has left the cluster no longer learns about its members.
    const seed =
      ours.find(({ routes }) => routes.direct && routes.members.includes(routes.node)) ?? ours[0];
    if (seed === undefined) return [];
    const { members } = seed.routes;
    for (const [id, endpoint] of this.#discovered) {
      const routes = known.find((each) => each.endpoint === endpoint)?.routes;
      const isReplaced = routes !== undefined && (routes.cluster !== cluster || routes.node !== id);
      const isOutdated = endpoint.headers[CLUSTER_HEADER] !== cluster;
      if (isReplaced || isOutdated || !members.includes(id)) this.#forget(id);
    }
    const { all } = this.#endpoints;
    const reached = ours.filter(({ endpoint, routes }) => routes.direct && all.includes(endpoint));
    const missing = members.filter((id) => !reached.some(({ routes }) => routes.node === id));
    const reports = missing.length === 0 ? undefined : await get(seed.endpoint, "/v1/nodes");
    if (reports === undefined) return [];
    const urls = memberUrlsIn(reports, seed.endpoint.url);
    const added = await Promise.all(
      missing.map((node) =>
        this.#connect(urls.get(node), path, { node, cluster: seed.routes.cluster }),
      ),
    );
    return added.filter((each) => each !== undefined);
  }

  /** An address gets calls only after it has responded as this member of this cluster. */
  async #connect(
    url: string | undefined,
    path: string,
    { node, cluster }: Pick<NodeRoutes, "node" | "cluster">,
  ): Promise<EndpointRoutes | undefined> {
    const endpoint = url === undefined ? undefined : this.#endpoints.open(url, cluster);
    if (endpoint === undefined) return undefined;
    const response = await get(endpoint, path);
    const routes = response && routesIn(response);
    if (routes?.node !== node || routes.cluster !== cluster) {
      this.#endpoints.remove(endpoint);
      return undefined;
    }
    this.#forget(node);
    this.#discovered.set(node, endpoint);
    this.#endpoints.add(endpoint);
    return { endpoint, routes };
  }

  #forget(id: string): void {
    const endpoint = this.#discovered.get(id);
    if (endpoint !== undefined) this.#endpoints.remove(endpoint);
    this.#discovered.delete(id);
  }
}

/** @returns undefined after a temporary failure */
async function get(
  { headers, priorityPool: pool }: Endpoint,
  path: string,
): Promise<HttpResponse | undefined> {
  const request = { method: "GET", path, headers: {}, body: undefined } as const;
  const limits = { timeoutMs: PROBE_TIMEOUT_MS, signal: undefined };
  const exchanged = await exchange({ pool, headers }, request, limits);
  if (exchanged.kind !== "responded") return undefined;
  const { status } = exchanged.response;
  return status === 429 || status >= 500 ? undefined : exchanged.response;
}
