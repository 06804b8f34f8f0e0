import { addressText } from "../../../core/address.ts";
import type { ReadForecast } from "../../../core/explain/read-forecast.ts";
import type { ReplicaFacts } from "../../../core/explain/explanation.ts";
import type { RecordFacts, VersionFacts } from "../../../core/explain/record-facts.ts";
import { msOfTimestamp, TIMESTAMPS_PER_MS, type HlcTimestamp } from "../../../core/hlc.ts";
import { epochHashText } from "../../../core/layout/layout.ts";
import type { Member } from "../../../core/layout/member.ts";
import { dotText } from "../../../core/version/dot.ts";
import type { NodeView } from "../../../ports/node-view.ts";
import type { ExplainResult, Placement } from "../../../ports/operations.ts";
import type { ReadableKey } from "../access/granted.ts";
import type { Exchange } from "../exchange.ts";
import { respondJson } from "./node-routes.ts";
import { rejectConditionalHeaders } from "../request/conditions.ts";
import { checkKvHeaders } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import type { KeyTarget } from "../request/target.ts";
import type { RouteModules } from "./route.ts";
import { quorumsInUse } from "../../../core/buckets/quorum-transition.ts";

export function isExplainRequest({ query }: KeyTarget): boolean {
  return (
    // Runs for every read, and most have no query.
    query !== "" &&
    query.split("&").some((pair) => pair === "explain" || pair.startsWith("explain="))
  );
}

/** `GET …?explain`, for operators: what each replica stores, or which members are the replicas. */
export async function explainKey(
  exchange: Exchange,
  { bucket, key, query }: KeyTarget & ReadableKey,
  { operations, view }: RouteModules,
): Promise<void> {
  exchange.access.authorize({ role: "operator" });
  checkKvHeaders(exchange.request);
  rejectConditionalHeaders(exchange.request, "read");
  const { explain, timeoutMs } = parseQuery(query, "explain");
  const placement = placementJson(operations.locate(bucket, key), view);
  if (explain === "placement") return respondJson(exchange, placement);
  const { requestId, traceparent, span, user } = exchange;
  exchange.timing.begin("quorum");
  const traced = { requestId, traceparent, span, user };
  const explained = await operations.explain({ ...traced, bucket, key, timeoutMs });
  respondJson(exchange, { ...placement, ...explanationJson(explained) });
}

function placementJson(
  { partition, epoch, properties, preferenceList }: Placement,
  view: NodeView,
) {
  const { mode, n, readRepair, partitionSegments } = properties;
  const { r, w } = quorumsInUse(properties);
  return {
    node: view.id,
    partition,
    partitionSegments,
    epoch: epoch.number,
    epochHash: epochHashText(epoch),
    mode,
    n,
    r,
    w,
    readRepair,
    preferenceList: preferenceList.map((member) => memberJson(member, view)),
  };
}

function memberJson({ id, zone, address }: Member, view: NodeView) {
  const { state } = view.member(id);
  return {
    node: id,
    zone: zone ?? null,
    peerAddress: addressText(address),
    state: state.kind,
    reason: "reason" in state ? state.reason : null,
  };
}

/** `clock` is the coordinator's. `newest` names the newest known versions, each by its dot: actor and timestamp. */
function explanationJson({ clock, newest, replicas, reads }: ExplainResult) {
  return {
    clock: timeOf(clock),
    newest: newest.map(dotText),
    replicas: replicas.map(replicaJson),
    reads: reads?.map(forecastJson) ?? null,
  };
}

/**
 * `relation` compares the replica's versions with those of all that responded: `equal`, `behind`, `concurrent` or
 * `absent`. A replica that failed has the same fields, so that all entries have one shape.
 */
function replicaJson(replica: ReplicaFacts) {
  const { node, failure } = replica;
  if (failure !== undefined) {
    const { kind: answer, reason } = failure;
    return { node, answer, reason, clock: null, relation: null, inSync: false, record: null };
  }
  const { clock, relation, inSync, record } = replica;
  return {
    node,
    answer: "ok",
    reason: null,
    clock: timeOf(clock),
    relation,
    inSync,
    record: record === undefined ? null : recordJson(record),
  };
}

function recordJson({ versions, ...facts }: RecordFacts) {
  return { ...facts, versions: versions.map(versionJson) };
}

function versionJson(version: VersionFacts) {
  const { actor, timestamp, writeId, content, expiresAt, expiredBy } = version;
  return {
    dot: dotText(version),
    actor,
    // The HLC timestamp, followed by its two parts: the wall-clock time and the logical counter.
    stamp: timestamp,
    time: timeOf(timestamp),
    counter: timestamp % TIMESTAMPS_PER_MS,
    writeId,
    tombstone: content === undefined,
    valueBytes: content?.bytes ?? null,
    contentType: content?.contentType ?? null,
    contentEncoding: content?.contentEncoding ?? null,
    expiresAt: expiresAt === undefined ? null : new Date(expiresAt).toISOString(),
    // The clocks by which the version has expired. They can disagree.
    expiredBy,
  };
}

/** Every result that a read from `r` replicas could return, depending on which of them respond first. */
function forecastJson({ r, results }: ReadForecast) {
  return {
    r,
    results: results.map(({ versions, ...result }) => ({
      ...result,
      versions: versions.map(dotText),
    })),
  };
}

function timeOf(timestamp: HlcTimestamp): string {
  return new Date(msOfTimestamp(timestamp)).toISOString();
}
