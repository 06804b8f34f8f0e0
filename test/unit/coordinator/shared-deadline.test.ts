// An operation may wait first for a newer configuration and then for the configuration lease. Neither
// wait may restart its timeout.

import { expect, test } from "vitest";
import { Coordinator, type CoordinatorModules } from "../../../src/coordinator/coordinator.ts";
import { WaitingSubscribers } from "../../../src/coordinator/changes/waiting-subscribers.ts";
import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../src/core/errors.ts";
import { parseKey } from "../../../src/core/ids.ts";
import { sleep, type Instant } from "../../../src/ports/clock.ts";
import type { Operations } from "../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../src/simulation/adapters/recording-telemetry.ts";
import { failureOf, VirtualCluster } from "../../support/virtual/virtual-cluster.ts";

const TIMEOUT_MS = 500;
const OPTIONS = {
  backgroundRepairsMax: 1,
  operationsMax: 10,
  requestTimeoutMs: 2_000,
  requestTimeoutMaxMs: 5_000,
  slowOperationMs: 1_000,
};
const CONTENT = { value: utf8("v"), contentType: undefined, contentEncoding: undefined };
const BASE_REQUEST = { bucket: DEFAULT_BUCKET, timeoutMs: TIMEOUT_MS };
const READ = { ...BASE_REQUEST, key: parseKey(utf8("k")), r: undefined };
const WRITE = {
  ...BASE_REQUEST,
  key: READ.key,
  w: undefined,
  durability: undefined,
  ttlSeconds: undefined,
  writeId: undefined,
  attempt: 1,
};
const LIST = { ...BASE_REQUEST, prefix: utf8(""), cursor: undefined, limit: 1, r: undefined };
const CHANGES = { ...LIST, since: undefined, waitMs: 0, withValues: false };

const OPERATIONS: Readonly<Record<string, (operations: Operations) => Promise<unknown>>> = {
  read: (operations) => operations.read(READ),
  write: (operations) => operations.write({ ...WRITE, content: CONTENT }),
  put: async (operations) => {
    const { timeoutMs } = await operations.checkPut(WRITE);
    return operations.write({ ...WRITE, content: CONTENT, timeoutMs });
  },
  list: (operations) => operations.list(LIST),
  changes: (operations) => operations.changes(CHANGES),
};

test.each(Object.keys(OPERATIONS))(
  "a %s operation uses one deadline while it waits for the cluster configuration and then for its lease",
  async (name) => {
    const cluster = await VirtualCluster.open();
    const clock = cluster.time.clock();
    const deadlines: Instant[] = [];
    const coordinator = new Coordinator(OPTIONS, {
      clock,
      clusterConfig: () => cluster.clusterConfig,
      reusedNames: { awaitClientClose: () => undefined },
      subscribers: new WaitingSubscribers(),
      telemetry: new RecordingTelemetry(),
      // The two waits record their deadlines. The first uses up part of the timeout; the second fails.
      caughtUp: (_: string, at: Instant) => {
        deadlines.push(at);
        return deadlines.length === 1 ? sleep(clock, TIMEOUT_MS / 5) : undefined;
      },
      awaitLease: (_: string, at: Instant) => {
        deadlines.push(at);
        return Promise.reject(new KvError("starting-or-draining", "no configuration lease"));
      },
    } as unknown as CoordinatorModules);
    const startedAt = clock.now();
    const result = OPERATIONS[name]?.(coordinator) ?? Promise.resolve();
    expect((await failureOf(cluster.run(result))).code).toBe("starting-or-draining");
    expect(deadlines.length).toBeGreaterThan(1);
    expect(new Set(deadlines)).toEqual(new Set([startedAt + TIMEOUT_MS]));
  },
);
