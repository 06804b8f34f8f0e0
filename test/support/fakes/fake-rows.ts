import { splitBatch, withBatchSupport } from "./fake-batch.ts";
import { problem } from "./fake-node.ts";
import type { Behaviour, FakeNode, SeenRequest } from "./fake-node.ts";

/**
 * Responds to /readyz, which commands use to find a live node, and to each operation of a batch.
 */
export function withReadiness(behave: Behaviour): Behaviour {
  const answer = withBatchSupport(behave);
  return (request) => (request.path === "/readyz" ? { status: 200 } : answer(request));
}

/** An import first reads each key to look for existing siblings. This fake has none. */
export function importTarget(behave: Behaviour): Behaviour {
  return withReadiness((request) =>
    request.method === "GET" ? problem("key-not-found") : behave(request),
  );
}

/** A file of rows with the keys k0, k1 and so on. */
export function rows(count: number): string {
  return Array.from({ length: count }, (_, n) => `{"key":"k${n}","value":"v${n}"}\n`).join("");
}

export function writes(node: FakeNode): readonly SeenRequest[] {
  return node.requests.flatMap(splitBatch).filter(({ method }) => method === "PUT");
}
