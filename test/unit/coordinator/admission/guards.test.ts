// Every way to a key meets every guard. The coordinator here has no replicas, so an operation that gets past a guard
// fails with another error than the guard's.

import { describe, expect, test } from "vitest";
import { Admission } from "../../../../src/coordinator/admission/admission.ts";
import { WaitingSubscribers } from "../../../../src/coordinator/changes/waiting-subscribers.ts";
import { Coordinator, type CoordinatorModules } from "../../../../src/coordinator/coordinator.ts";
import { Transactions } from "../../../../src/coordinator/transactions/transactions.ts";
import { RunningOperations } from "../../../../src/coordinator/admission/running-operations.ts";
import { Watches } from "../../../../src/coordinator/watching/watches.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import type { BatchItem, Operations, WriteRequest } from "../../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { failureOf, VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { get, put } from "../batching/support.ts";

const OPTIONS = {
  backgroundRepairsMax: 1,
  operationsMax: 4,
  requestTimeoutMs: 2_000,
  requestTimeoutMaxMs: 5_000,
  slowOperationMs: 1_000,
};
const VALUE_BYTES_MAX = 100_000;
const cluster = await VirtualCluster.open({
  bucket: { mode: "strong", valueBytesMax: VALUE_BYTES_MAX },
});
const clock = cluster.time.clock();
const config = cluster.clusterConfig;

function modulesWith(overrides: object): CoordinatorModules {
  return {
    clock,
    clusterConfig: () => config,
    running: new RunningOperations({ role: "member" }, () => config),
    subscribers: new WaitingSubscribers(),
    watches: new Watches(),
    telemetry: new RecordingTelemetry(),
    caughtUp: () => undefined,
    awaitLease: () => undefined,
    checkClock: () => {},
    reusedNames: { awaitClientClose: () => undefined, isDelayed: () => false },
    ...overrides,
  } as unknown as CoordinatorModules;
}

const coordinatorWith = (overrides: object): Operations =>
  new Coordinator(OPTIONS, modulesWith(overrides));

type Sent = Partial<Pick<WriteRequest, "arrival" | "attempt" | "content" | "key">>;
type Call = (operations: Operations, sent: Sent) => Promise<unknown>;

const READ = { ...get("k"), timeoutMs: undefined };
const RANGE = { ...READ, prefix: utf8(""), limit: 1, cursor: undefined, since: undefined };
const write = (sent: Sent, value: string | Uint8Array = "v") => ({
  ...put("k", value, "id"),
  timeoutMs: undefined,
  ...sent,
});
const LARGE = new Uint8Array(VALUE_BYTES_MAX);

async function batchOf(operations: Operations, item: BatchItem): Promise<void> {
  const [result] = await operations.batch({ items: [item], timeoutMs: undefined });
  if (result?.kind === "failed") throw result.error;
}

function transact(operations: Operations, sent: Sent, keys = [write(sent).key]): Promise<unknown> {
  const { content = expect.unreachable(), ...request } = write(sent);
  const puts = keys.map((key) => ({
    bucket: DEFAULT_BUCKET,
    key,
    write: { kind: "put", content } as const,
  }));
  return operations.transact({ ...request, operations: puts });
}

/** A new method of `Operations` does not compile until it is listed here. */
const CALLS: Record<
  keyof Operations,
  { reads?: Record<string, Call>; writes?: Record<string, Call> }
> = {
  read: { reads: { "a read": (it) => it.read(READ) } },
  watch: { reads: { "a watch": (it) => it.watch(READ, () => true) } },
  list: { reads: { "a listing": (it) => it.list(RANGE) } },
  changes: {
    reads: { "a change feed": (it) => it.changes({ ...RANGE, waitMs: 0, withValues: false }) },
  },
  readAtomically: {
    reads: { "an atomic read": (it) => it.readAtomically({ keys: [READ], timeoutMs: 100 }) },
  },
  write: {
    writes: {
      "a write": (it, sent) => it.write(write(sent)),
      "a large write": (it, sent) => it.write(write(sent, LARGE)),
    },
  },
  batch: {
    reads: { "a batch's read": (it) => batchOf(it, READ) },
    writes: {
      "a batch's write": (it, sent) => batchOf(it, write(sent)),
      "a batch's large write": (it, sent) => batchOf(it, write(sent, LARGE)),
    },
  },
  transact: { writes: { "a transaction": transact } },
  // A diagnostic, which must work when the guards refuse all else.
  explain: {},
  // These reach no key.
  caughtUp: {},
  checkNotDelayed: {},
  checkPut: {},
  locate: {},
};

interface Guard {
  readonly modules?: object;
  readonly sent?: () => Sent;
  readonly message: string;
}

const REFUSAL = new KvError("starting-or-draining", "refused by the guard");
const { message } = REFUSAL;
const refuse = (): never => {
  throw REFUSAL;
};
const ARRIVAL = { receivedAt: 0, showsDelay: false };

const GUARDS: Record<string, Guard> = {
  "an outdated configuration": { modules: { caughtUp: async () => refuse() }, message },
  "a missing lease": { modules: { awaitLease: async () => refuse() }, message },
  "an unsafe clock": { modules: { checkClock: refuse }, message },
};

const MIRRORS = new Map([[DEFAULT_BUCKET, { role: "target", phase: "active", peerUrls: [] }]]);
const MIRRORED = { ...config, mirrors: MIRRORS };

const WRITE_GUARDS: Record<string, Guard> = {
  ...GUARDS,
  "a loss of access": { sent: () => ({ arrival: { ...ARRIVAL, denial: () => REFUSAL } }), message },
  "a close that is still unread": {
    sent: () => {
      const arrival = {
        ...ARRIVAL,
        isAbandoned: false,
        awaitClose: () => sleep(clock, 1).then(() => void (arrival.isAbandoned = true)),
      };
      return { arrival };
    },
    message: "its client has closed the connection",
  },
  "a reused bucket name": {
    modules: { reusedNames: { awaitClientClose: () => undefined, isDelayed: () => true } },
    message: "meant for a removed one",
  },
  "a read-only mirror": { modules: { clusterConfig: () => MIRRORED }, message: "read-only" },
  "a value that is too large": {
    sent: () => ({ content: put("k", new Uint8Array(VALUE_BYTES_MAX + 1)).content }),
    message: `allows ${VALUE_BYTES_MAX}`,
  },
};

const callsOf = (kind: "reads" | "writes") =>
  Object.values(CALLS).flatMap((calls) => Object.entries(calls[kind] ?? {}));

async function expectRefusal(call: Call, guard: Guard, attempt: number): Promise<void> {
  const operations = coordinatorWith(guard.modules ?? {});
  const error = await failureOf(cluster.run(call(operations, { ...guard.sent?.(), attempt })));
  expect(error.message).toContain(guard.message);
  expect(error.outcome).toBe(attempt === 1 ? "not-applied" : "unknown");
}

describe.each(callsOf("reads"))("%s", (_, call) => {
  test.each(Object.entries(GUARDS))("is stopped by %s", (_name, guard) =>
    expectRefusal(call, guard, 1),
  );
});

describe.each(callsOf("writes"))("%s", (_, call) => {
  test.each(Object.entries(WRITE_GUARDS))(
    "is stopped by %s, and a retry is in doubt",
    async (_name, guard) => {
      for (const attempt of [1, 2]) await expectRefusal(call, guard, attempt);
    },
  );
});

test("a transaction of 100 writes waits for its client's close once, not once for each", async () => {
  const reusedNames = { awaitClientClose: () => sleep(clock, 20), isDelayed: () => true };
  const keys = Array.from({ length: 100 }, (_, at) => get(`k${at}`).key);
  const begun = clock.now();
  const ended = transact(coordinatorWith({ reusedNames }), {}, keys).catch(() => clock.now());
  expect(await cluster.run(ended)).toBe(begun + 20);
});

test.each([
  [1, "not-applied"],
  [2, "unknown"],
])(
  "a batch with a write of attempt %i that times out in the queue has the outcome %s",
  async (attempt, outcome) => {
    const operations = coordinatorWith({ caughtUp: () => sleep(clock, 100).then(refuse) });
    const running = operations.batch({ items: [get("a"), get("b")], timeoutMs: undefined });
    const queued = operations.batch({ items: [get("c"), write({ attempt })], timeoutMs: 10 });
    expect(await failureOf(cluster.run(queued))).toMatchObject({ code: "overloaded", outcome });
    await cluster.run(running);
  },
);

test("an atomic read confirms the configuration again before it locks its keys", async () => {
  let timestamp = 0;
  const modules = modulesWith({
    awaitLease: () => (timestamp > 0 ? Promise.reject(REFUSAL) : undefined),
  });
  const changing = () => ({
    kind: "read",
    result: { version: { timestamp: ++timestamp }, siblings: [] },
  });
  const transactions = new Transactions(OPTIONS, {
    ...modules,
    admission: new Admission(OPTIONS, modules),
    batches: { run: async () => [changing(), changing()] },
  } as never);
  const read = transactions.readAtomically({ keys: [get("a"), get("b")], timeoutMs: 100 });
  expect(await failureOf(cluster.run(read))).toBe(REFUSAL);
});

test.each(callsOf("writes"))("%s of a key with a leading slash is warned of", async (_, call) => {
  const properties = { ...config.buckets.get(DEFAULT_BUCKET), partitionSegments: 1 };
  const partitioned = { ...config, buckets: new Map([[DEFAULT_BUCKET, properties]]) };
  const telemetry = new RecordingTelemetry();
  const operations = coordinatorWith({
    telemetry,
    clusterConfig: () => partitioned,
    checkClock: refuse,
  });
  await failureOf(cluster.run(call(operations, { key: get("/a").key })));
  expect(telemetry.lines[0]?.message).toContain("leading slash");
});
