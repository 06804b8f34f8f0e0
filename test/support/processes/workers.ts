import { waitFor } from "./real-kv.ts";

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
