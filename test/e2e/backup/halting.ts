import { once } from "node:events";
import { FakeNode } from "../../support/fakes/fake-node.ts";
import type { Reply, SeenRequest } from "../../support/fakes/fake-node.ts";

/** They are about one connection, or told anew. */
const OWN_HEADERS = ["connection", "keep-alive", "transfer-encoding", "content-length", "host"];

/** A way to a node on which no request passes any more once one was `last`. */
export async function haltingWay(
  url: string,
  isLast: (request: SeenRequest) => boolean,
): Promise<{ readonly node: FakeNode; readonly halted: Promise<unknown> }> {
  const halt = new AbortController();
  const node = await FakeNode.open(async (request) => {
    if (isLast(request)) halt.abort();
    return halt.signal.aborted ? "hang" : pass(request, url);
  });
  return { node, halted: once(halt.signal, "abort") };
}

/** Forwards a request to the node at `url`. */
export async function pass(
  { method, path, search, headers, body }: SeenRequest,
  url: string,
): Promise<Reply> {
  const sent = Object.entries(headers).filter(([name]) => !OWN_HEADERS.includes(name));
  const answer = await fetch(`${url}${path}${search}`, {
    method,
    headers: sent.map(([name, value]) => [name, String(value)]),
    body: method === "GET" ? null : body,
  });
  const received = [...answer.headers].filter(([name]) => !OWN_HEADERS.includes(name));
  return {
    status: answer.status,
    headers: Object.fromEntries(received),
    body: Buffer.from(await answer.arrayBuffer()),
  };
}
