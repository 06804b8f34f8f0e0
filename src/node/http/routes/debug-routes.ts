import { setTimeout as sleep } from "node:timers/promises";
import { KvError } from "../../../core/errors.ts";
import {
  ACTIVITY_SECONDS,
  PROFILE_SECONDS,
  type Activity,
  type DebugState,
  type ProfileKind,
  type HotKey,
} from "../../../ports/debug.ts";
import type { NodeView } from "../../../ports/node-view.ts";
import { MEASUREMENTS_MAX, sumOfCounts, type KeyCount } from "../../io/debug/hot-keys.ts";
import { mergeProfiles } from "../../io/debug/merge-profiles.ts";
import { BOUNDS_MS, difference } from "../../io/traffic/request-counts.ts";
import type { Exchange } from "../exchange.ts";
import { checkKvHeaders } from "../request/headers.ts";
import { parseQuery } from "../request/parameters.ts";
import { splitTarget } from "../request/target.ts";
import { keyJson } from "../response/key-json.ts";
import { checkNoParameters } from "./node-routes.ts";
import type { RouteModules } from "./route.ts";

// The routes under /v1/debug, with which operators profile and inspect one node. `kv top` and `kv debug` use them.

const HOT_KEYS_MAX = 20;
/** How soon a measurement notices that its caller has left or that the node is draining. */
const POLL_MS = 100;

/** `GET /v1/debug/cpu-profile` and `GET /v1/debug/heap-profile`. */
export function profileHandler(
  kind: ProfileKind,
): (exchange: Exchange, modules: RouteModules) => Promise<void> {
  return async (exchange, { diagnostics, telemetry, view, workers }) => {
    const seconds = requestedSeconds(exchange) ?? PROFILE_SECONDS;
    let ofWorkers: readonly object[] = [];
    const profile = await diagnostics.profiler.record(kind, async () => {
      // The profiler slows the node, so the log must be able to explain that.
      telemetry.log.info(
        { kind, seconds, user: exchange.access.user.name },
        "a profile was started",
      );
      const wait = (): Promise<void> => measurementEnd(exchange, seconds, view);
      if (workers === undefined) await wait();
      else ofWorkers = await workers.profile(kind, wait);
    });
    respond(exchange, mergeProfiles(kind, profile, ofWorkers));
  };
}

/** `GET /v1/debug/activity`: measures this node's requests, replica responses and hot keys for some seconds. */
export async function showActivity(
  exchange: Exchange,
  { diagnostics: { hotKeys }, telemetry, view, workers }: RouteModules,
): Promise<void> {
  const seconds = requestedSeconds(exchange) ?? ACTIVITY_SECONDS;
  // Adds the worker processes' counts to this process's, now and at the end, so that the difference includes them.
  await workers?.collectMetrics();
  if (hotKeys.isFull) {
    telemetry.metrics.refused.with("measurementsMax").add();
    const detail = `${MEASUREMENTS_MAX} callers are already measuring its activity`;
    throw new KvError("overloaded", detail, { retryAfterMs: ACTIVITY_SECONDS * 1_000 });
  }
  const { requests } = telemetry;
  const requestsBefore = requests.total;
  const replicas = view.clusterConfig.layout.members.map(({ id }) => ({
    id,
    before: requests.ofReplica(id),
  }));
  const startedAt = performance.now();
  const usageBefore = telemetry.usage();
  const endInWorkers = workers?.measureHotKeys();
  const ownCounts = await hotKeys.measure(
    () => measurementEnd(exchange, seconds, view),
    // How many segments of a key form its partition key, by which requests are also counted.
    (bucket) => view.bucket(bucket)?.partitionSegments,
  );
  const [workerCounts = []] = await Promise.all([endInWorkers?.(), workers?.collectMetrics()]);
  const counts = [ownCounts, ...workerCounts];
  const { userMicros, systemMicros, residentBytes } = telemetry.usage();
  const cpuMicros = userMicros + systemMicros - usageBefore.userMicros - usageBefore.systemMicros;
  respond(exchange, {
    node: view.id,
    intervalMs: Math.max(1, Math.round(performance.now() - startedAt)),
    boundsMs: BOUNDS_MS,
    cpuMs: Math.round(cpuMicros / 1_000),
    residentBytes,
    requests: difference(requests.total, requestsBefore),
    replicas: replicas.map(({ id, before }) => ({
      node: id,
      state: view.member(id).state.kind,
      ...difference(requests.ofReplica(id), before),
    })),
    hotKeys: hottest(counts.flatMap(({ keys }) => keys)),
    hotPartitionKeys: hottest(counts.flatMap(({ partitionKeys }) => partitionKeys)),
  } satisfies Activity);
}

/** The most requested keys, summed over all processes. A key with a single request is not hot. */
function hottest(counts: readonly KeyCount[]): readonly HotKey[] {
  return sumOfCounts(counts)
    .filter(({ reads, writes }) => reads + writes > 1)
    .slice(0, HOT_KEYS_MAX)
    .map(({ bucket, key, reads, writes }) => ({ bucket, ...keyJson(key), reads, writes }));
}

/** `GET /v1/debug/state`: the options without secrets, facts about the process, recent log lines and the jobs. */
export function showDebugState(
  exchange: Exchange,
  { diagnostics, telemetry, view }: RouteModules,
): void {
  exchange.access.authorize({ role: "operator" });
  checkNoParameters(exchange);
  const jobs = [...telemetry.jobs]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([, { status }]) => status);
  respond(exchange, {
    node: view.id,
    ...diagnostics.state,
    nowMs: Date.now(),
    jobs,
  } satisfies DebugState);
}

/**
 * Authorises and validates the request, and returns its `seconds` parameter.
 *
 * @throws KvError `forbidden`, `parameter-invalid`, `header-invalid`
 */
function requestedSeconds({ request, access }: Exchange): number | undefined {
  access.authorize({ role: "operator" });
  checkKvHeaders(request);
  return parseQuery(splitTarget(request.url ?? "").query, "measurement").seconds;
}

/** Resolves after the requested time, or earlier if the caller leaves or the node drains. */
async function measurementEnd(exchange: Exchange, seconds: number, view: NodeView): Promise<void> {
  const { socket } = exchange.request;
  const { timeout = 0 } = socket;
  const endsAt = performance.now() + seconds * 1_000;
  // The connection is silent meanwhile, and would be closed as stuck. node:http resets this after the response.
  if (timeout > 0) socket.setTimeout(timeout + seconds * 1_000);
  while (performance.now() < endsAt && !exchange.hasClientClosed && view.state !== "draining") {
    await sleep(Math.max(0, Math.min(POLL_MS, endsAt - performance.now())));
  }
}

function respond(exchange: Exchange, body: object): void {
  // Exempts the response from the byte budget for clients: diagnostics are needed most when that is exhausted.
  exchange.exemptFromBudget();
  const headers = ["Content-Type", "application/json", "Cache-Control", "no-store"];
  exchange.respond(200, headers, `${JSON.stringify(body)}\n`);
}
