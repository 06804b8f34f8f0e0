import { messageOf } from "../../core/errors.ts";
import type { DevNodeView } from "../../ports/dev-nodes.ts";
import { InvalidNemesis, NemesisError, type FaultActions } from "./fault-actions.ts";

/** A node responds to a status request within a second, unless it is paused. */
const STATUS_TIMEOUT_MS = 5_000;
/** `kv dev` waits up to 10 s for a node to start. */
const ACTION_TIMEOUT_MS = 20_000;

interface Status {
  /** The endpoint that responded. */
  readonly endpoint: string;
  readonly nodes: readonly DevNodeView[] | null;
  readonly hasWorkers: boolean;
}

type Headers = Readonly<Record<string, string>>;

/** Kills and pauses the nodes of `kv dev`, and kills their workers. @throws InvalidNemesis if the endpoints are not its nodes */
export async function devActions(
  input: readonly string[],
  token: string | undefined,
): Promise<FaultActions> {
  const headers: Headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const { nodes, hasWorkers } = await statusOf(input, headers).catch((cause: unknown) => {
    throw new InvalidNemesis(`--nemesis dev needs a running \`kv dev\`: ${messageOf(cause)}`);
  });
  if (nodes === null) {
    throw new InvalidNemesis(
      `--nemesis dev controls only \`kv dev\`, which does not run ${input.join(", ")}; give a nemesis file instead`,
    );
  }
  if (nodes.length < 2) throw new InvalidNemesis("--nemesis dev needs at least two nodes");
  const endpoints = nodes.map(({ url }) => url);
  return {
    nodes: nodes.map(({ node }) => node),
    endpoints,
    faults: hasWorkers ? ["kill", "pause", "kill-worker"] : ["kill", "pause"],
    async perform(action, node) {
      try {
        // Another node takes the request, because a node defers its own kill until it has responded.
        // Only the node itself can kill its workers.
        const takers = nodes.filter(
          (other) => (other.node === node) === (action === "kill-worker"),
        );
        const status = await statusOf(
          takers.map(({ url }) => url),
          headers,
        ).catch(() => statusOf(endpoints, headers));
        const state = status.nodes?.find((one) => one.node === node)?.state;
        // `kv dev` refuses to resume a dead node, which is not paused anyway.
        if (action === "resume" && state === "ended") return;
        await request(new URL(`/v1/dev/${node}`, status.endpoint), ACTION_TIMEOUT_MS, {
          method: "POST",
          headers: { ...headers, "content-type": "application/json" },
          body: JSON.stringify({ action }),
        });
      } catch (cause) {
        throw new NemesisError(`kv dev could not ${action} ${node}: ${messageOf(cause)}`, {
          cause,
        });
      }
    },
  };
}

/** The first response of any endpoint. */
async function statusOf(endpoints: readonly string[], headers: Headers): Promise<Status> {
  const query = async (input: string): Promise<Status> => {
    const endpoint = input.includes("://") ? input : `http://${input}`;
    const body = await request(new URL("/v1/nodes", endpoint), STATUS_TIMEOUT_MS, { headers });
    const { dev = null, nodes = [] } = JSON.parse(body) as {
      dev?: Status["nodes"];
      nodes?: readonly { readonly process?: { readonly workers?: unknown } }[];
    };
    return {
      endpoint,
      nodes: dev,
      hasWorkers: nodes.some((one) => one.process?.workers !== undefined),
    };
  };
  return Promise.any(endpoints.map(query)).catch(({ errors }: AggregateError) => {
    throw new Error(errors.map(messageOf).join("; "));
  });
}

async function request(url: URL, timeoutMs: number, init: RequestInit): Promise<string> {
  const signal = AbortSignal.timeout(timeoutMs);
  const response = await fetch(url, { ...init, signal, redirect: "error" }).catch(
    (error: Error) => {
      throw new Error(`no response from ${url.origin} (${messageOf(error.cause ?? error)})`);
    },
  );
  const body = await response.text();
  if (response.ok) return body;
  throw new Error(`${url.origin} responded with ${response.status} ${body.slice(0, 300).trim()}`);
}
