import { memberUrlsIn } from "../responses/routing.ts";
import { isOfOtherCluster, queryCluster, refusedReport, type Report } from "./cluster-reports.ts";
import type { Endpoint, EndpointSet } from "./endpoints.ts";
import { probe } from "./exchange.ts";

/** One refresh of the members. */
interface Refresh {
  /** undefined if no node has responded yet. */
  readonly cluster: string | undefined;
  /** Receives what the user should know. */
  readonly problems: string[];
}

/** With `discoverNodes`: keeps an endpoint for each member of the cluster that `ClusterChoice` has chosen. */
export class Discovery {
  readonly #endpoints: EndpointSet;
  /** By member id. */
  readonly #discovered = new Map<string, Endpoint>();
  #knowsMembers = false;

  constructor(endpoints: EndpointSet) {
    this.#endpoints = endpoints;
  }

  /** The endpoints of the members that are not seeds. */
  get found(): readonly Endpoint[] {
    return [...this.#discovered.values()];
  }

  /** Whether a node of the cluster has listed its members. */
  get knowsMembers(): boolean {
    return this.#knowsMembers;
  }

  clear(): void {
    this.#knowsMembers = false;
    for (const id of this.#discovered.keys()) this.#forget(id);
  }

  /**
   * Closes the endpoints of former members, and adds the missing ones. Never rejects.
   * @param reports those of the seeds and of the endpoints found so far
   * @returns whether the cluster has an identity, and each member an endpoint that responds
   */
  async update(reports: readonly Report[], refresh: Refresh): Promise<boolean> {
    const { cluster, problems } = refresh;
    const ours = reports.filter((report) => report.status && !isOfOtherCluster(report, cluster));
    // A node that has left the cluster, or is partitioned from it, has an older list of members.
    const [source] = ours.toSorted((a, b) => versionOf(b) - versionOf(a));
    for (const [id, endpoint] of this.#discovered) {
      const report = reports.find((each) => each.endpoint === endpoint) ?? { endpoint };
      const isReplaced = (report.status?.node ?? id) !== id || isOfOtherCluster(report, cluster);
      if (isReplaced || source?.status?.members.includes(id) === false) this.#forget(id);
    }
    if (source?.status === undefined) {
      problems.push(...reports.flatMap(refusalIn));
      return false;
    }
    this.#knowsMembers = true;
    const { members, identity } = source.status;
    const reached = ours.filter(({ endpoint }) => endpoint.isInUse);
    const missing = members.filter((id) => !reached.some(({ status }) => status?.node === id));
    const added = missing.length === 0 ? 0 : await this.#add(missing, source.endpoint, refresh);
    return added === missing.length && identity !== undefined;
  }

  /** @returns how many of these members have got an endpoint */
  async #add(ids: readonly string[], source: Endpoint, refresh: Refresh): Promise<number> {
    const { cluster, problems } = refresh;
    const response = await probe(source.priorityPool, "/v1/nodes", this.#endpoints.headers);
    if (response === undefined) return 0;
    if (response.status !== 200) {
      problems.push(...refusalIn(refusedReport(source, response)));
      return 0;
    }
    const urls = memberUrlsIn(response, source.url);
    const known = [...this.#endpoints.seeds, ...this.found].map(({ url }) => url);
    // A member that is down reports no address, which is no problem of discovery.
    const connecting = ids
      .filter((id) => urls.has(id) && !known.includes(urls.get(id) ?? ""))
      .map(async (id) => {
        const url = urls.get(id);
        if (url !== undefined && (await this.#connect({ id, url, cluster }))) return true;
        const why = url
          ? `it does not respond at ${url}`
          : "it listens only on its loopback address";
        problems.push(`member ${id} gets no calls, because ${why}`);
        return false;
      });
    return (await Promise.all(connecting)).filter(Boolean).length;
  }

  /** An address gets calls only after it has responded as this member of this cluster. */
  async #connect({ id, url, cluster }: Member): Promise<boolean> {
    if (this.#endpoints.isClosed) return false;
    const endpoint = this.#endpoints.open(url);
    const report = await queryCluster(endpoint, this.#endpoints);
    if (report.status?.node !== id || isOfOtherCluster(report, cluster)) {
      this.#endpoints.discard(endpoint);
      return false;
    }
    this.#forget(id);
    this.#discovered.set(id, endpoint);
    this.#endpoints.use([...this.#endpoints.all, endpoint]);
    return true;
  }

  #forget(id: string): void {
    const endpoint = this.#discovered.get(id);
    if (endpoint !== undefined) this.#endpoints.discard(endpoint);
    this.#discovered.delete(id);
  }
}

interface Member extends Pick<Refresh, "cluster"> {
  readonly id: string;
  readonly url: string;
}

function versionOf({ status }: Report): number {
  return status?.version ?? 0;
}

/** Describes a refusal that waiting does not fix. */
function refusalIn({ endpoint: { url }, error, isTemporary }: Report): readonly string[] {
  if (error === undefined || isTemporary) return [];
  const isDenied = error.code === "unauthenticated" || error.code === "forbidden";
  const advice = isDenied
    ? "check the client's token and certificate, and that no gateway blocks /v1/cluster or /v1/nodes"
    : "give nodes as endpoints, not proxies, or turn the option off";
  return [`${url} does not list the members (${error.code}); ${advice}`];
}
