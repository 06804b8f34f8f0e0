// Nodes in the various states that the OpenAPI tests need.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { OptionName } from "../../../../src/core/config/config.ts";
import { defaultBucketProperties } from "../../../../src/core/buckets/bucket-properties.ts";
import { parseConfig } from "../../../../src/core/config/parse-config.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { Diagnostics } from "../../../../src/node/io/debug/diagnostics.ts";
import { startNode } from "../../../../src/node/main.ts";
import type { Change } from "../../../../src/ports/operations.ts";
import { NO_DEV } from "../../../../src/ports/dev-nodes.ts";
import { inMemoryConfigChanges, configWithVoters, stubDevNodes, startApi } from "./api.ts";

export interface TestNode extends AsyncDisposable {
  readonly port: number;
}

const SINGLE_PEER = "n1=127.0.0.1:1";
/** A peer list in which n2 and n3 are unreachable. */
const UNREACHABLE_PEERS = `${SINGLE_PEER},n2=127.0.0.1:2,n3=127.0.0.1:3`;

/** A complete in-process node with a real disk, clock and sockets, and a stub of `kv dev`. */
export async function realNode(
  options: Partial<Record<OptionName, string>> = {},
): Promise<TestNode> {
  const data = await mkdtemp(join(tmpdir(), "quorate-openapi-"));
  const texts = {
    id: "n1",
    peers: SINGLE_PEER,
    data,
    listen: "127.0.0.1:0",
    peerListen: "127.0.0.1:0",
    logLevel: "error",
    // The document describes the API alone.
    console: "off",
    ...options,
  };
  const flags = new Map(Object.entries(texts));
  const node = await startNode(
    parseConfig({ flags, variables: new Map(), file: new Map() }),
    stubDevNodes(),
  );
  return {
    port: node.clientAddress.port,
    async [Symbol.asyncDispose]() {
      await node.stop();
      await rm(data, { recursive: true, force: true });
    },
  };
}

/** One of three; the others are down. */
export function nodeWithoutQuorum(): Promise<TestNode> {
  return realNode({ peers: UNREACHABLE_PEERS });
}

/** Its disk counts as full from the start. */
export function fullNode(): Promise<TestNode> {
  return realNode({ diskFreeBytesMin: String(2 ** 40) });
}

/** Only the HTTP API of one of four members, with support for plans. */
export async function planningNode(): Promise<TestNode> {
  const clusterConfig = configWithVoters("n1=h1:1,n2=h2:2,n3=h3:3,n4=h4:4");
  const api = await startApi({
    change: inMemoryConfigChanges(clusterConfig),
    view: { clusterConfig },
  });
  return { port: api.address.port, [Symbol.asyncDispose]: () => api.drain() };
}

/** Only the HTTP API. Its change feed returns these changes, and rejects every cursor as too old. */
export async function nodeWithChangeFeed(changes: readonly Change[]): Promise<TestNode> {
  const tooOld = new KvError("cursor-too-old", "tombstones were garbage-collected");
  const api = await startApi({
    operations: {
      changes: ({ since }) =>
        since === undefined
          ? Promise.resolve({ changes, cursor: "c1", isCurrent: true })
          : Promise.reject(tooOld),
    },
  });
  return { port: api.address.port, [Symbol.asyncDispose]: () => api.drain() };
}

/** Only the HTTP API, with operations that all fail with this error. */
export async function failingNode(error: unknown, clockProblem?: string): Promise<TestNode> {
  const fail = () => Promise.reject(error);
  const broken = {
    toJSON() {
      throw error;
    },
  };
  const api = await startApi({
    operations: {
      read: fail,
      write: fail,
      explain: fail,
      list: fail,
      changes: fail,
      history: { versions: fail, snapshot: fail, purge: fail },
      batch: fail,
      transact: fail,
      readAtomically: fail,
      caughtUp: fail,
    },
    mirrors: {
      list: fail,
      status: fail,
      apply: fail,
      promote: fail,
      remove: fail,
      compare: fail,
      recent: fail,
      serve: fail,
    },
    change: fail,
    dev: stubDevNodes(fail),
    scrape: fail,
    diagnostics: Object.defineProperties(new Diagnostics({}), {
      profiler: { value: { record: fail } },
      hotKeys: { value: { count: () => {}, countListing: () => {}, measure: fail } },
      state: { value: { runtime: broken } },
    }),
    // Serialising the `broken` fields throws.
    view: {
      state: clockProblem === undefined ? (broken as never) : "ready",
      clockProblem,
      clusterId: broken as never,
      compaction: fail,
      writePause: { pause: fail, resume: fail, trackKeys: fail, usedKeys: fail },
      convergence: fail,
      usage: fail,
      bucket: () => defaultBucketProperties(1),
    },
  });
  return { port: api.address.port, [Symbol.asyncDispose]: () => api.drain() };
}

/** A node that `kv dev` did not start. */
export async function nodeWithoutDev(): Promise<TestNode> {
  const api = await startApi({ dev: NO_DEV });
  return { port: api.address.port, [Symbol.asyncDispose]: () => api.drain() };
}
