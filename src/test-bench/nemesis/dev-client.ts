import { messageOf } from "../../core/errors.ts";
import type { DevNetwork, NetworkChange } from "../../core/membership/dev-network.ts";
import { DEV_START_MS_MAX, type DevNodeView } from "../../ports/dev-nodes.ts";
import { InvalidNemesis, NemesisError } from "./fault-actions.ts";

/** A node responds to a status request within a second, unless it is paused. */
const STATUS_TIMEOUT_MS = 5_000;
/** `kv dev` waits up to 10 s for the nodes to apply a change of the network. */
const ACTION_TIMEOUT_MS = 20_000;

export interface DevStatus {
  /** The endpoint that responded. */
  readonly endpoint: string;
  /** null if `kv dev` does not run that endpoint. */
  readonly nodes: readonly DevNodeView[] | null;
  readonly hasWorkers: boolean;
}

/** Calls the routes with which any node of `kv dev` controls the others. Its methods throw `NemesisError`. */
export class DevClient {
  readonly #headers: Readonly<Record<string, string>>;

  constructor(token: string | undefined) {
    this.#headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  }

  /** The first response of any endpoint. */
  async status(endpoints: readonly string[]): Promise<DevStatus> {
    const query = async (input: string): Promise<DevStatus> => {
      const endpoint = input.includes("://") ? input : `http://${input}`;
      const body = await this.#request(new URL("/v1/nodes", endpoint), STATUS_TIMEOUT_MS);
      const { dev = null, nodes = [] } = JSON.parse(body) as {
        dev?: DevStatus["nodes"];
        nodes?: readonly { readonly process?: { readonly workers?: unknown } }[];
      };
      const hasWorkers = nodes.some((one) => one.process?.workers !== undefined);
      return { endpoint, nodes: dev, hasWorkers };
    };
    return Promise.any(endpoints.map(query)).catch(({ errors }: AggregateError) => {
      throw new NemesisError(errors.map(messageOf).join("; "));
    });
  }

  /** The status from a node other than this one, if possible: a node defers its own kill until it has responded. */
  statusBeside(node: string, nodes: readonly DevNodeView[]): Promise<DevStatus> {
    const others = nodes.filter((other) => other.node !== node).map(({ url }) => url);
    return this.status(others).catch(() => this.status(nodes.map(({ url }) => url)));
  }

  async act(endpoint: string, node: string, action: string): Promise<void> {
    const url = new URL(`/v1/dev/${encodeURIComponent(node)}`, endpoint);
    const timeoutMs = ACTION_TIMEOUT_MS + (action === "start" ? DEV_START_MS_MAX : 0);
    await this.#request(url, timeoutMs, { action });
  }

  async changeNetwork(endpoint: string, change: NetworkChange): Promise<DevNetwork> {
    const url = new URL("/v1/dev-network", endpoint);
    return JSON.parse(await this.#request(url, ACTION_TIMEOUT_MS, change)) as DevNetwork;
  }

  async #request(url: URL, timeoutMs: number, json?: object): Promise<string> {
    const response = await fetch(url, {
      method: json === undefined ? "GET" : "POST",
      headers: { ...this.#headers, ...(json && { "content-type": "application/json" }) },
      body: json === undefined ? null : JSON.stringify(json),
      signal: AbortSignal.timeout(timeoutMs),
      redirect: "error",
    }).catch((error: Error) => {
      throw new NemesisError(`no response from ${url.origin} (${messageOf(error.cause ?? error)})`);
    });
    const body = await response.text();
    if (response.ok) return body;
    const { status } = response;
    const message =
      detailOf(body) ?? `${url.origin} responded with ${status} ${body.slice(0, 300).trim()}`;
    throw status === 400 || status === 404
      ? new InvalidNemesis(message)
      : new NemesisError(message);
  }
}

function detailOf(problem: string): string | undefined {
  try {
    const { detail } = JSON.parse(problem) as { readonly detail?: unknown };
    return typeof detail === "string" ? detail : undefined;
  } catch {
    return undefined;
  }
}
