import { fieldsOf, isText, jsonOf } from "../../core/encoding/json-fields.ts";
import type { NodeRoutes } from "../../core/node-routes.ts";
import {
  isJsonObject,
  jsonObject,
  textOf,
  type HttpResponse,
  type JsonObject,
} from "./response.ts";

const WILDCARD = /^(0\.0\.0\.0|\[::\])$/;
const LOOPBACK = /^(127\.[\d.]+|\[::1\]|localhost)$/;

/** @returns undefined unless it is a valid response to `GET /v1/routing/{bucket}` */
export function routesIn({ status, body }: HttpResponse): NodeRoutes | undefined {
  const json = status === 200 ? jsonOf(body) : undefined;
  if (!isJsonObject(json)) return undefined;
  const { node, cluster, direct, members, partitionSegments, reads, writes } = json;
  const isValid =
    isText(node) &&
    isText(cluster) &&
    isInteger(partitionSegments) &&
    isListOf(members, isText) &&
    isListOf(reads, isInteger) &&
    isListOf(writes, isInteger);
  if (!isValid) return undefined;
  return { node, cluster, direct: direct === true, members, partitionSegments, reads, writes };
}

/** What the client needs of a node's cluster status. */
export interface Membership {
  readonly node: string;
  readonly clusterId: string;
  /** undefined while a new cluster starts. */
  readonly identity: string | undefined;
  readonly hasLeft: boolean;
  readonly isReady: boolean;
  readonly hasMirrors: boolean;
  /** Of the cluster configuration. */
  readonly version: number;
  readonly members: readonly string[];
}

/** @returns undefined unless it is a valid response to `GET /v1/cluster` */
export function membershipIn({ status, body }: HttpResponse): Membership | undefined {
  const json = status === 200 ? jsonOf(body) : undefined;
  if (!isJsonObject(json)) return undefined;
  const { node, clusterId, upgrade, state, documentVersion: version } = json;
  if (!isText(node) || !isText(clusterId) || !isInteger(version)) return undefined;
  const identity = textOf(fieldsOf(upgrade)?.get("identity"));
  const members = objectsIn(json["members"]).flatMap(({ id }) => textOf(id) ?? []);
  const [hasLeft, isReady] = [state === "left", state === "ready"];
  const hasMirrors = objectsIn(json["mirrors"]).length > 0;
  return { node, clusterId, identity, hasLeft, isReady, hasMirrors, version, members };
}

/**
 * The members' client URLs in a response to `GET /v1/nodes`, by id. They have the scheme of the endpoint that sent it,
 * so that discovery never sends a token without TLS if the user did not. A member that is down is left out, and one
 * whose address this client cannot use has `undefined`.
 */
export function memberUrlsIn(
  { body }: HttpResponse,
  from: string,
): ReadonlyMap<string, string | undefined> {
  const { hostname, protocol } = new URL(from);
  const urlOf = (address: unknown): URL | undefined =>
    isText(address) && URL.canParse(`${protocol}//${address}`)
      ? new URL(`${protocol}//${address}`)
      : undefined;
  const urls = new Map<string, string | undefined>();
  for (const { node, process, status } of objectsIn(jsonObject(body)?.get("nodes"))) {
    const url = urlOf(fieldsOf(process)?.get("address"));
    const member = objectsIn(fieldsOf(status)?.get("members")).find(({ id }) => id === node);
    const peer = urlOf(member?.["peerAddress"]);
    if (!isText(node) || url === undefined || peer === undefined) continue;
    if (WILDCARD.test(url.hostname)) url.hostname = peer.hostname;
    // Another machine's loopback address would lead to the client's own machine.
    const isLocal = LOOPBACK.test(url.hostname) || WILDCARD.test(url.hostname);
    urls.set(node, !isLocal || LOOPBACK.test(hostname) ? url.origin : undefined);
  }
  return urls;
}

function objectsIn(json: unknown): readonly JsonObject[] {
  return isListOf(json, isJsonObject) ? json : [];
}

function isListOf<T>(json: unknown, isItem: (item: unknown) => item is T): json is readonly T[] {
  return Array.isArray(json) && json.every((item) => isItem(item));
}

function isInteger(json: unknown): json is number {
  return Number.isInteger(json);
}
