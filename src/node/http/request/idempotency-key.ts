import { createHash } from "node:crypto";
import { DERIVED_ID_PREFIX } from "../../../core/attempts/derived-id.ts";
import { EMPTY_BYTES } from "../../../core/encoding/bytes.ts";
import { parseWriteId, type WriteId } from "../../../core/ids.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { isFinal } from "../../../core/layout/finalisation.ts";
import type { NodeView } from "../../../ports/node-view.ts";
import type { RequestHead } from "./request-head.ts";
import { splitTarget } from "./target.ts";

const HASH_DIGITS = 32;
/** These change what a write does. */
const HASHED_HEADERS = [
  "content-type",
  "content-encoding",
  "if-match",
  "if-none-match",
  "kv-context",
];
/** These change only how long it may take and when it is acknowledged, so a retry may set them differently. */
const UNHASHED_PARAMETERS = ["timeout", "w", "durability"];
/** The first release that derives ids. */
const DERIVED_SINCE = "0.9.0";

/** Our proxy configurations begin their own write id with this, if the request has an `Idempotency-Key`. */
const PROXY_ID_PREFIX = "proxy.";
const NGINX_ID = /^[0-9a-f]{32}$/;
const HAPROXY_ID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const HAPROXY_LAST_HEADERS =
  /,kv-request-id(?:,kv-attempt)?,kv-write-id(?:,kv-attempt|,connection|,forwarded|,x-forwarded-\w+)*$/;

/**
 * The write id that stands for a request's `Idempotency-Key` (docs/design/017-write-ids.md). It is a hash of the key,
 * the user and the request. So any key is valid, and one that is reused for another request makes another write.
 * Every release must derive the same id, because a retry can reach a node of another release.
 *
 * @returns undefined without that header, or if the request's `KV-Write-Id` takes precedence
 */
export function derivedWriteIdOf(
  { request, user }: { readonly request: RequestHead; readonly user: string | undefined },
  view: Pick<NodeView, "clusterConfig">,
  body: Uint8Array = EMPTY_BYTES,
): WriteId | undefined {
  const { headers, method, url = "" } = request;
  // The IETF draft puts the key in quotes, and most clients do not.
  const key = headers["idempotency-key"]?.toString().replace(/^"(.*)"$/, "$1");
  if (key === undefined || key === "") return undefined;
  const sentId = headers["kv-write-id"]?.toString();
  if (sentId !== undefined) {
    const isReplaced =
      sentId !== key && isFromProxy(sentId, request) && allNodesDerive(view.clusterConfig);
    if (!isReplaced) return undefined;
  }
  const { path, query } = splitTarget(url);
  const parameters = new URLSearchParams(query);
  for (const name of UNHASHED_PARAMETERS) parameters.delete(name);
  parameters.sort();
  const fields = [
    key,
    user,
    method,
    path,
    String(parameters),
    ...HASHED_HEADERS.map((name) => headers[name]),
  ];
  const hash = createHash("sha256").update(JSON.stringify(fields)).update(body).digest("hex");
  return parseWriteId(DERIVED_ID_PREFIX + hash.slice(0, HASH_DIGITS));
}

/**
 * A proxy's id differs in each of the client's retries. The configurations of 0.8.0 do not mark theirs, but nginx sends
 * its request id as both ids, and HAProxy appends both headers, in lower case, behind all of the client's.
 */
function isFromProxy(writeId: string, { headers, rawHeaders }: RequestHead): boolean {
  if (writeId.startsWith(PROXY_ID_PREFIX)) return true;
  if (writeId === headers["kv-request-id"]) return NGINX_ID.test(writeId);
  const names = rawHeaders.filter((_, at) => at % 2 === 0);
  return HAPROXY_ID.test(writeId) && HAPROXY_LAST_HEADERS.test(names.join());
}

/**
 * False during the upgrade from a release that ignores the header. A proxy may then send one increment to an old node
 * and again to a new one, and it would count twice unless both used the proxy's id.
 */
function allNodesDerive(config: ClusterConfig): boolean {
  const isNewCluster = config.finalisation === undefined;
  return isNewCluster || isFinal(config) || isFinal(config, DERIVED_SINCE);
}
