import { bucketNotFound } from "../../../../src/core/buckets/bucket.ts";
import { defaultBucketProperties } from "../../../../src/core/buckets/bucket-properties.ts";
import { checkModeCompatibility } from "../../../../src/core/buckets/mode-compatibility.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { FORMAT_RELEASE } from "../../../../src/core/releases/release.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { changedConfig, type ConfigChange } from "../../../../src/core/layout/config-change.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../src/core/layout/cluster-config.ts";
import type { Console } from "../../../../src/node/http/console/console.ts";
import { Diagnostics } from "../../../../src/node/io/debug/diagnostics.ts";
import { HttpApi, type HttpApiOptions } from "../../../../src/node/http/http-api.ts";
import type { Certificates } from "../../../../src/node/io/certificates.ts";
import type { KnownUsers } from "../../../../src/node/http/access/known-users.ts";
import { RequestCounts } from "../../../../src/node/io/traffic/request-counts.ts";
import { TrafficLog } from "../../../../src/node/io/traffic/traffic-log.ts";
import { systemTelemetry, type SystemTelemetry } from "../../../../src/node/io/telemetry.ts";
import { NO_DEV, type DevNodes } from "../../../../src/ports/dev-nodes.ts";
import type { MemberView, NodeView } from "../../../../src/ports/node-view.ts";
import type { Mirrors } from "../../../../src/ports/mirrors.ts";
import type { OperationsWithHistory } from "../../../../src/ports/history.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { processView } from "../../../../src/node/io/process-view.ts";
import { systemClock } from "../../../../src/node/io/system-clock.ts";
import { onTestFinished, TestRunner } from "vitest";

/** The peer list of a three-node cluster. */
const PEERS = "n1=h1:1,n2=h2:2,n3=h3:3";
export const INITIAL_CONFIG = firstClusterConfig(parsePeers(PEERS));

const MEMBERS = new Map<string, MemberView>([
  ["n1", { state: { kind: "self" }, release: "0.2.0", clockOffset: undefined }],
  [
    "n2",
    {
      state: { kind: "connected" },
      release: "0.1.0",
      clockOffset: { offsetMs: -2_000.4, errorMs: 2 },
    },
  ],
  [
    "n3",
    {
      state: { kind: "suspect", reason: "it is silent", forMs: 900.4 },
      release: undefined,
      clockOffset: undefined,
    },
  ],
]);

/** All nodes run the current release, n2 and n3 since early January 2026. */
export const MEMBER_RELEASES = ["n1", "n2", "n3"].map((id, i) => ({
  id: parseNodeId(id),
  release: FORMAT_RELEASE,
  since: i === 0 ? 0 : Date.UTC(2026, 0, i),
  identity: undefined,
}));

const noMirror = () => Promise.reject(new KvError("mirror-not-found", "the bucket has no mirror"));
const NO_MIRRORS: Mirrors = {
  latest: () => [],
  list: () => Promise.resolve([]),
  status: noMirror,
  apply: noMirror,
  promote: noMirror,
  peerBuckets: noMirror,
  remove: noMirror,
  compare: noMirror,
  recent: noMirror,
  serve: noMirror,
};

const noKeys = async () => ({ cursor: "0", keys: [], uncovered: [] });

/** Starts the HTTP API of n1, one of three members, on a free port with stubbed operations. */
export function startApi(overrides: {
  readonly options?: Partial<HttpApiOptions>;
  readonly operations?: Partial<OperationsWithHistory>;
  readonly mirrors?: Partial<Mirrors>;
  readonly view?: Partial<NodeView>;
  readonly telemetry?: RecordingTelemetry;
  readonly scrape?: SystemTelemetry["scrape"];
  readonly users?: KnownUsers;
  readonly diagnostics?: Diagnostics;
  readonly certificates?: Certificates;
  readonly console?: Console | undefined;
  readonly change?: (change: ConfigChange) => Promise<ClusterConfig>;
  /** By default, `kv dev` runs only n1 and every action succeeds. */
  readonly dev?: DevNodes;
  /** Overrides `view.clusterConfig`. */
  readonly clusterConfig?: () => ClusterConfig;
}): Promise<HttpApi> {
  const { jobs, log, metrics } = overrides.telemetry ?? new RecordingTelemetry();
  const write =
    overrides.operations?.write ?? (() => Promise.reject(new Error("write is not stubbed")));
  const bucketOf = overrides.view?.bucket ?? (() => defaultBucketProperties(3));
  const requests = new RequestCounts();
  const emptyScrape = () => Promise.resolve({ body: "", contentType: "text/plain" });
  const scrape = overrides.scrape ?? emptyScrape;
  return openUntilTestEnds(
    {
      address: { host: "127.0.0.1", port: 0 },
      clientConnectionsMax: 1_000,
      clientBytesMax: 256 * 1024 * 1024,
      clientHeadersTimeoutMs: 10_000,
      clientRequestTimeoutMs: 60_000,
      clientIdleTimeoutMs: 75_000,
      loadShedding: "on",
      operationsMax: 4_096,
      requestTimeoutMs: 2_000,
      requestTimeoutMaxMs: 30_000,
      corsOrigins: [],
      publicNames: [],
      tlsClients: "any",
      tlsOptional: "none",
      ...overrides.options,
    },
    {
      clock: systemClock,
      operations: {
        read: () => Promise.reject(new Error("read is not stubbed")),
        watch: () => Promise.reject(new Error("watch is not stubbed")),
        write,
        checkPut: (request) => {
          const { bucket, timeoutMs } = request;
          const properties = bucketOf(bucket);
          if (properties === undefined) throw bucketNotFound(bucket);
          checkModeCompatibility(bucket, properties.mode, request);
          const { valueBytesMax: bytesMax } = properties;
          return { bytesMax, timeoutMs, refused: "not-applied" };
        },
        list: () => Promise.reject(new Error("list is not stubbed")),
        changes: () => Promise.reject(new Error("changes is not stubbed")),
        history: {
          versions: () => Promise.reject(new Error("versions is not stubbed")),
          snapshot: () => Promise.reject(new Error("snapshot is not stubbed")),
          purge: () => Promise.reject(new Error("purge is not stubbed")),
        },
        batch: () => Promise.reject(new Error("batch is not stubbed")),
        transact: () => Promise.reject(new Error("transact is not stubbed")),
        readAtomically: () => Promise.reject(new Error("readAtomically is not stubbed")),
        checkNotDelayed: async () => {},
        caughtUp: () => undefined,
        locate: () => {
          throw new Error("locate is not stubbed");
        },
        explain: () => Promise.reject(new Error("explain is not stubbed")),
        ...overrides.operations,
      },
      change: overrides.change ?? (() => Promise.reject(new Error("change is not stubbed"))),
      view: {
        id: "n1",
        role: "member",
        coordinators: [],
        clusterId: "c1",
        version: "0.0.0",
        state: "ready",
        access: { clients: "any", users: undefined },
        clockOffsetMaxMs: 500,
        clockProblem: undefined,
        baselineWait: undefined,
        cutOff: undefined,
        arePeersSilent: false,
        diskLacks: undefined,
        diskShortfall: undefined,
        diskRefusesCopies: false,
        mirrors: [],
        arrivingProgress: undefined,
        resync: undefined,
        isDamaged: false,
        arriving: 0,
        awaited: [],
        upgrade: { releases: MEMBER_RELEASES, finalAtMs: undefined },
        member: (node) =>
          MEMBERS.get(node) ?? {
            state: { kind: "self" },
            release: "0.2.0",
            clockOffset: undefined,
          },
        bucket: () => undefined,
        reports: () => Promise.resolve([]),
        writePause: {
          pause: async () => ({ atMs: 0, buckets: [] }),
          resume: async () => {},
          trackKeys: noKeys,
          usedKeys: noKeys,
        },
        compaction: () => Promise.resolve({ members: [] }),
        convergence: () => Promise.resolve({ members: [] }),
        usage: () => Promise.resolve([]),
        ...overrides.view,
        get clusterConfig() {
          return overrides.clusterConfig?.() ?? overrides.view?.clusterConfig ?? INITIAL_CONFIG;
        },
      },
      mirrors: { ...NO_MIRRORS, ...overrides.mirrors },
      dev: overrides.dev ?? stubDevNodes(),
      diagnostics: overrides.diagnostics ?? new Diagnostics({}),
      process: () =>
        processView({ host: "127.0.0.1", port: 7080 }, undefined, {
          memoryBytes: process.memoryUsage.rss(),
        }),
      gate: { refusal: () => overrides.view?.access?.refusal },
      users: overrides.users,
      certificates: overrides.certificates,
      console: overrides.console,
      telemetry: { ...UNUSED_TELEMETRY, jobs, log, metrics, requests, scrape },
      traffic: new TrafficLog({ clock: systemClock, requests }),
    },
  );
}

const UNUSED_TELEMETRY = systemTelemetry({ level: "silent", base: {} });

/** A stub of `kv dev` that runs only n1. */
export function stubDevNodes(act: DevNodes["act"] = async () => () => undefined): DevNodes {
  const all = [{ node: "n1", url: "http://127.0.0.1:7080", state: "running" }] as const;
  return {
    ...NO_DEV,
    all,
    act,
    changeNetwork: async () => {
      await act("n1", "resume");
    },
  };
}

/** Sends a request on a connection that closes after the response. */
export function fetchFrom(api: HttpApi, path: string, init: RequestInit = {}): Promise<Response> {
  const { host, port } = api.address;
  const headers = { connection: "close", ...(init.headers as Record<string, string>) };
  return fetch(`http://${host}:${port}${path}`, { redirect: "manual", ...init, headers });
}

/** A cluster configuration with voters, so that changes are decided by majority. */
export function configWithVoters(peers: string = PEERS): ClusterConfig {
  const entries = parsePeers(peers);
  const voters = new Map(entries.map(({ id }, at) => [id, `${at}`.padStart(16, "0")]));
  return { ...firstClusterConfig(entries), voters };
}

/** Opens a stub node that applies each configuration change immediately and moves no data. */
export async function openApiWithVoters(peers?: string) {
  let clusterConfig = configWithVoters(peers);
  const submitted: ConfigChange[] = [];
  const api = await startApi({
    change: async (change) => {
      submitted.push(change);
      clusterConfig = changedConfig(clusterConfig, change);
      return clusterConfig;
    },
    clusterConfig: () => clusterConfig,
    // All peers are unreachable, so any of them may be removed as dead.
    view: {
      member: () => ({
        state: { kind: "unreachable", reason: "no route" },
        release: undefined,
        clockOffset: undefined,
      }),
    },
  });
  return {
    url: `http://127.0.0.1:${api.address.port}`,
    submitted,
    [Symbol.asyncDispose]: () => api.drain(),
  };
}

/** Returns a function that applies changes to a private, in-memory cluster configuration. */
export function inMemoryConfigChanges(
  first: string | ClusterConfig = PEERS,
): (change: ConfigChange) => Promise<ClusterConfig> {
  let clusterConfig = typeof first === "string" ? firstClusterConfig(parsePeers(first)) : first;
  return async (change) => {
    clusterConfig = changedConfig(clusterConfig, change);
    return clusterConfig;
  };
}

interface Problem {
  readonly code?: string;
  readonly detail?: string;
  readonly outcome?: string;
}

export async function problemOf(
  response: Response,
): Promise<Problem & { readonly status: number }> {
  return { ...((await response.json()) as Problem), status: response.status };
}

/** An open API keeps a timer running, which the later files of this worker would meet on their fake clocks. */
function openUntilTestEnds(...parameters: Parameters<typeof HttpApi.open>): Promise<HttpApi> {
  const opening = HttpApi.open(...parameters);
  // A file that opens it in `beforeAll` closes it itself.
  if (TestRunner.getCurrentTest() === undefined) return opening;
  onTestFinished(async () => {
    const api = await opening.catch(() => undefined);
    api?.abort();
    await api?.drain();
  });
  return opening;
}
