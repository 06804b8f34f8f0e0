import type { KvClient } from "../../client/client.ts";
import { LATE_PEER } from "../../core/membership/failure-detector.ts";

const STATUS_TIMEOUT_MS = 2_000;

interface WatchedEndpoint {
  readonly url: string;
  readonly node: string | undefined;
  readonly client: KvClient;
}

/**
 * Tells from the nodes' failure detectors whether a fault has hit. Clients cannot always tell: at R = W = 1, a
 * partition fails no request.
 */
export class DisruptionWatch {
  readonly #endpoints: readonly WatchedEndpoint[];
  /** The ids of the members. */
  readonly #known = new Set<string>();
  /** Their failure proves nothing. */
  #downBefore: ReadonlySet<string> = new Set();

  private constructor(endpoints: readonly WatchedEndpoint[]) {
    this.#endpoints = endpoints;
  }

  /** Call it before the first fault. */
  static async open(endpoints: readonly WatchedEndpoint[]): Promise<DisruptionWatch> {
    const watch = new DisruptionWatch(endpoints);
    const missed = await Promise.all(endpoints.map((it) => watch.#missedBy(it)));
    watch.#downBefore = new Set(missed.flat());
    return watch;
  }

  /**
   * Whether one of these nodes does not respond, to this process or to a member. Any node counts if the names are not
   * node ids: a nemesis file may name hosts or containers.
   */
  async isDisrupted(names: readonly string[]): Promise<boolean> {
    const ids = names.filter((name) => this.#known.has(name));
    const counts = (id: string): boolean =>
      ids.length === 0 ? !this.#downBefore.has(id) : ids.includes(id);
    const reports = this.#endpoints.map(async (endpoint) => {
      if (!(await this.#missedBy(endpoint)).some(counts)) throw new Error("nothing is missing");
    });
    // The first is enough, so that a paused node delays nothing.
    return Promise.any(reports).then(
      () => true,
      () => false,
    );
  }

  /** The members that do not respond to this endpoint, or the endpoint itself. */
  async #missedBy({ url, node = url, client }: WatchedEndpoint): Promise<readonly string[]> {
    const status = await client.admin
      .cluster(url, { timeoutMs: STATUS_TIMEOUT_MS })
      .catch(() => undefined);
    if (status === undefined) return [node];
    for (const { id } of status.members) this.#known.add(id);
    return status.members
      .filter(
        ({ state, reason }) =>
          state === "unreachable" || (state === "suspect" && reason !== LATE_PEER),
      )
      .map(({ id }) => id);
  }
}
