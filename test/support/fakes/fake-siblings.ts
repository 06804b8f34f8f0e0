import type { BlindWrites } from "../../../src/core/buckets/bucket.ts";
import {
  WRITTEN,
  found,
  problem,
  siblings,
  type Behaviour,
  type Reply,
  type SeenRequest,
} from "./fake-node.ts";

interface Item {
  readonly version: string;
  /** Base64, as in a response. */
  readonly value: string | null;
  readonly contentType: string | undefined;
  readonly writeId: string;
  readonly lastModified: string;
}

/** Stores writes like a `siblings` bucket. A context lists the versions that a read returned. */
export function storesSiblings({
  blindWrites,
  siblingsMax = 32,
}: {
  readonly blindWrites: BlindWrites;
  readonly siblingsMax?: number;
}): Behaviour {
  const stored = new Map<string, readonly Item[]>();
  let versions = 0;
  const itemOf = ({ method, headers, body }: SeenRequest): Item => ({
    version: `v${++versions}`,
    value: method === "PUT" ? body.toString("base64") : null,
    contentType: headers["content-type"],
    writeId: String(headers["kv-write-id"]),
    lastModified: "2026-01-01T00:00:00.000Z",
  });
  return (request) => {
    const { method, path, headers } = request;
    const items = stored.get(path) ?? [];
    const fullContext = ["seen", ...items.map(({ version }) => version)].join(" ");
    if (method === "GET") return responseOf(items, fullContext);
    const sent = headers["kv-context"];
    const needsContext =
      blindWrites === "refuse" || (blindWrites === "sibling" && method === "DELETE");
    if (sent === undefined && needsContext) return problem("context-required");
    const seen = String(sent ?? (blindWrites === "overwrite" ? fullContext : "")).split(" ");
    const concurrent = items.filter(({ version }) => !seen.includes(version));
    if (concurrent.length >= siblingsMax) return problem("too-many-siblings");
    stored.set(path, [itemOf(request), ...concurrent]);
    return WRITTEN;
  };
}

function responseOf(stored: readonly Item[], context: string): Reply {
  const items = stored.filter(({ value }) => value !== null);
  const [only] = items;
  if (only === undefined) {
    const absent = problem("key-not-found");
    return { ...absent, headers: { ...absent.headers, "kv-context": context } };
  }
  if (items.length > 1) return siblings(context, items);
  return found(Buffer.from(only.value ?? "", "base64"), { "kv-context": context });
}
