import { once } from "node:events";
import { FakeNode, type Reply, type SeenRequest } from "../../support/fakes/fake-node.ts";

/** Headers that are not forwarded: they are hop-by-hop, or are set again. */
const SKIPPED_HEADERS = ["connection", "keep-alive", "transfer-encoding", "content-length", "host"];

/** A proxy to a node. The first request that matches `isLast`, and every later one, hangs. */
export async function hangingProxy(
  url: string,
  isLast: (request: SeenRequest) => boolean,
): Promise<{ readonly node: FakeNode; readonly halted: Promise<unknown> }> {
  const halt = new AbortController();
  const node = await FakeNode.open(async (request) => {
    if (isLast(request)) halt.abort();
    return halt.signal.aborted ? "hang" : forwardRequest(request, url);
  });
  return { node, halted: once(halt.signal, "abort") };
}

/** Forwards a request to the node at `url`. */
export async function forwardRequest(
  { method, path, search, headers, body }: SeenRequest,
  url: string,
): Promise<Reply> {
  const sent = Object.entries(headers).filter(([name]) => !SKIPPED_HEADERS.includes(name));
  const response = await fetch(`${url}${path}${search}`, {
    method,
    headers: sent.map(([name, value]) => [name, String(value)]),
    body: method === "GET" ? null : body,
  });
  const received = [...response.headers].filter(([name]) => !SKIPPED_HEADERS.includes(name));
  return {
    status: response.status,
    headers: Object.fromEntries(received),
    body: Buffer.from(await response.arrayBuffer()),
  };
}
