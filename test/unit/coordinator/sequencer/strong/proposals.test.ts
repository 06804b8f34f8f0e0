// The CASPaxos proposer, against fake acceptors. A record remembers only its recent write ids, so a
// preempted write whose id may have been evicted must fail as unknown instead of being applied twice.

import { describe, expect, test } from "vitest";
import { OperationContext } from "../../../../../src/coordinator/engine/operation-context.ts";
import type { SequencerPlan } from "../../../../../src/coordinator/sequencer/sequencer-plan.ts";
import { Engine } from "../../../../../src/coordinator/engine/engine.ts";
import {
  Proposer,
  type ProposerModules,
} from "../../../../../src/coordinator/sequencer/strong/proposer.ts";
import { WriteBatch } from "../../../../../src/coordinator/sequencer/strong/write-batch.ts";
import { NO_LIMITS } from "../../../../../src/core/buckets/timestamp-limits.ts";
import type { SequencerResponse } from "../../../../../src/core/messages/sequencer.ts";
import type { Failure, OnResponse } from "../../../../../src/core/response.ts";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { newBucket } from "../../../../../src/core/buckets/bucket-properties.ts";
import { EMPTY_BYTES, utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import {
  NO_TIMESTAMP,
  timestampOfMs,
  TIMESTAMPS_PER_MS,
  type HlcTimestamp,
} from "../../../../../src/core/hlc.ts";
import {
  parseActorId,
  parseKey,
  parseNodeId,
  parseWriteId,
  type NodeId,
} from "../../../../../src/core/ids.ts";
import type { Vote, AcceptRequest, PromiseRequest } from "../../../../../src/core/messages/vote.ts";
import { recordKey } from "../../../../../src/core/record-key.ts";
import { ballotAfter, ballotOf, NO_BALLOT } from "../../../../../src/core/version/strong/ballot.ts";
import type { Condition } from "../../../../../src/core/version/strong/condition.ts";
import { etagOf } from "../../../../../src/core/version/etag.ts";
import { encodeRecord, type LwwRecord } from "../../../../../src/core/version/lww/lww-record.ts";
import {
  mergeRecent,
  RECENT_MAX,
  RECENT_MS,
  recentOf,
} from "../../../../../src/core/version/recent-writes.ts";
import {
  encodeStrong,
  type StrongRecord,
} from "../../../../../src/core/version/strong/strong-record.ts";
import { accept, promise } from "../../../../../src/core/version/strong/strong.ts";
import { clientWriteOf, PLAIN_ATTEMPT } from "../../../../../src/core/version/client-write.ts";
import { writeIdentity } from "../../../../../src/core/version/write-identity.ts";
import { NEVER } from "../../../../../src/ports/buggify.ts";
import type { Clock } from "../../../../../src/ports/clock.ts";
import type { PeerHandler } from "../../../../../src/ports/peer-handler.ts";
import type { Replicas } from "../../../../../src/ports/replicas.ts";
import { StorageError } from "../../../../../src/ports/storage.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain, LATENCY_MS } from "../../../../support/virtual/virtual-cluster.ts";

const KEY = recordKey(DEFAULT_BUCKET, parseKey(utf8("k")));
const IDS = ["n1", "n2", "n3"].map(parseNodeId);
/** The actor ids of the proposer on n1 and of two competitors that sort below and above it. */
const ACTOR = parseActorId("7".repeat(24));
const LOWER_ACTOR = parseActorId("0".repeat(24));
const HIGHER_ACTOR = parseActorId("f".repeat(24));
const NOW = timestampOfMs(1_700_000_000_000);
const TIMEOUT_MS = 4_000;
const LOST: Failure = { kind: "unknown", reason: "connection-lost" };

/** The fault to inject for a message; undefined means that it is handled normally. */
type InjectedFault = Failure | "silence" | undefined;

function unexpectedCall(): void {
  throw new Error("a proposer only asks for votes");
}

/** An in-memory Paxos acceptor. */
class FakeAcceptor implements PeerHandler {
  register: StrongRecord | undefined;
  /** Faults for the next messages, in order. Later messages are handled normally. */
  readonly nextFaults: InjectedFault[] = [];
  readonly #clock: Clock;
  readonly #onRequest: () => void;

  constructor(clock: Clock, onRequest: () => void) {
    this.#clock = clock;
    this.#onRequest = onRequest;
  }

  promise({ key, ballot }: PromiseRequest, _deadline: number, onResponse: OnResponse<Vote>): void {
    this.#onRequest();
    this.#vote(() => promise(key, this.register, ballot), onResponse);
  }

  accept({ record }: AcceptRequest, _deadline: number, onResponse: OnResponse<Vote>): void {
    this.#onRequest();
    this.#vote(() => accept(this.register, record), onResponse);
  }

  #vote(decide: () => StrongRecord | undefined, onResponse: OnResponse<Vote>): void {
    const fault = this.nextFaults.shift();
    if (fault === "silence") return;
    const reply = fault ?? ({ kind: "ok", value: this.#recordVote(decide()) } as const);
    this.#clock.after(LATENCY_MS, () => onResponse(reply));
  }

  #recordVote(granted: StrongRecord | undefined): Vote {
    if (granted === undefined) {
      return { kind: "outbid", promised: this.register?.promised ?? NO_BALLOT };
    }
    this.register = granted;
    return { kind: "granted", record: granted };
  }

  read = unexpectedCall;
  digest = unexpectedCall;
  queryTimestamp = unexpectedCall;
  write = unexpectedCall;
  readMany = unexpectedCall;
  digestMany = unexpectedCall;
  queryTimestamps = unexpectedCall;
  voteMany = unexpectedCall;
  writeMany = unexpectedCall;
  list = unexpectedCall;
  log = unexpectedCall;
  sequence = unexpectedCall;
}

/** A proposer on n1 whose replicas, clock and competitors the test controls. */
class ProposerFixture implements Replicas {
  readonly self = IDS[0] ?? parseNodeId("n1");
  readonly time = new VirtualTime({ drain });
  readonly #clock = this.time.clock();
  readonly #modules: ProposerModules = {
    evictedWrites: {
      noteEvicted: () => {},
      find: () => undefined,
      findStored: () => undefined,
      knownMs: () => 0,
      noteEvictedIncrements: () => {},
      findIncrement: () => undefined,
      incrementsKnownMs: () => 0,
    },
    highestWatermark: () => NO_TIMESTAMP,
    unchangedSince: () => this.configVersion,
    buggify: NEVER,
    clock: this.#clock,
    engine: new Engine(
      { spareDelayMs: 50, spareDelayMinMs: 5 },
      { buggify: NEVER, clock: this.#clock, replicas: this, telemetry: new RecordingTelemetry() },
    ),
    replicas: this,
    rng: new SeededRng(1),
    timestamps: {
      actor: ACTOR,
      reading: () => NOW,
      latest: () => NOW,
      prepare: () => {},
      assign: () => this.#assignTimestamp(),
      assignPromptly: () => ({ actor: ACTOR, timestamp: NOW }),
    },
    telemetry: new RecordingTelemetry(),
    windowLimits: () => ({ entriesMax: 4, agedUpTo: NOW }),
  };
  readonly #proposer = new Proposer(this.#modules);
  readonly #replicas: ReadonlyMap<NodeId, FakeAcceptor>;
  /** Hooks that simulate competing proposers. One runs before each Paxos phase, in order. */
  readonly beforePhase: (() => void)[] = [];
  /** The next timestamps that this node assigns. Later ones count up from the last. */
  readonly timestamps: (HlcTimestamp | StorageError)[] = [];
  #lastAssigned: HlcTimestamp = NOW;
  configVersion = 1;

  constructor() {
    const onRequest = (): void => this.beforePhase.shift()?.();
    const others = (): void => {};
    this.#replicas = new Map(
      IDS.map((id) => [id, new FakeAcceptor(this.#clock, id === this.self ? onRequest : others)]),
    );
  }

  of(node: NodeId): FakeAcceptor {
    const replica = this.#replicas.get(node);
    if (replica === undefined) throw new Error(`${node} is not a replica`);
    return replica;
  }

  /** The replica with this 1-based number. */
  replica(number: number): FakeAcceptor {
    return this.of(parseNodeId(`n${number}`));
  }

  isConnected = (): boolean => true;
  isPrompt = (): boolean => true;
  whileSuspect = () => (): void => {};
  wasSilentSince = (): boolean => false;
  stalledMsSince = (): number => 0;
  witnessesSilence = (): boolean => false;
  isCongested = (): boolean => false;
  isDistant = (): boolean => false;
  canSequence = (): boolean => true;
  cost = (): number => 0;

  /** Makes these replicas accept a competitor's record, with the highest ballot so far. */
  acceptCompetingRecord(registerValue: LwwRecord, numbers: readonly number[] = [1, 2, 3]): void {
    const highest = [...this.#replicas.values()].map(
      ({ register }) => register?.promised ?? NO_BALLOT,
    );
    const accepted = ballotAfter(highest.toSorted().at(-1) ?? NO_BALLOT);
    const register = encodeStrong(KEY, {
      intents: [],
      promised: ballotAfter(accepted),
      accepted,
      registerValue,
    });
    for (const number of numbers) this.replica(number).register = register;
  }

  /** Makes these replicas promise a competitor's ballot. */
  promiseCompetingBallot(
    timestamp: HlcTimestamp,
    numbers: readonly number[],
    actor = HIGHER_ACTOR,
  ): void {
    const ballot = ballotOf({ timestamp, actor });
    for (const number of numbers) {
      const replica = this.replica(number);
      replica.register = promise(KEY, replica.register, ballot) ?? replica.register;
    }
  }

  async put(id: string, condition?: Condition): Promise<SequencerResponse> {
    const content = { value: utf8(id), contentType: undefined, contentEncoding: undefined };
    const opContext = new OperationContext(this.#clock, TIMEOUT_MS);
    const plan: SequencerPlan = {
      key: KEY,
      write: clientWriteOf(parseWriteId(id), { content }, { ...PLAIN_ATTEMPT, condition }),
      attempt: 1,
      preferenceList: IDS,
      extra: 0,
      w: 2,
      opContext,
      bucketTtlSeconds: undefined,
      leasing: undefined,
      r: 2,
      limits: NO_LIMITS,
      action: "write",
      keyId: "k",
      properties: newBucket({ mode: "strong" }, IDS.length),
      mirror: undefined,
      needsLease: true,
      configVersion: this.configVersion,
    };
    const batch = new WriteBatch([plan], this.#modules);
    const [response] = await this.time.settled(
      this.#proposer.propose(plan, batch, opContext.deadline.halfway(opContext.deadline.begunAt)),
    );
    if (response === undefined) throw new Error("the write has no response");
    if (response.kind === "failed") throw response.error;
    return response;
  }

  #assignTimestamp(): HlcTimestamp | Promise<HlcTimestamp> {
    // A real clock advances by more than one tick per write.
    const next = this.timestamps.shift() ?? ((this.#lastAssigned + 2) as HlcTimestamp);
    if (next instanceof StorageError) return Promise.reject(next);
    this.#lastAssigned = next;
    return next;
  }
}

function nowPlus(timestamp: number): HlcTimestamp {
  return (NOW + timestamp) as HlcTimestamp;
}

/** The record that results from these writes, which are listed newest first. */
function recordAfter(
  ...writes: readonly (readonly [id: string, timestamp: HlcTimestamp])[]
): LwwRecord {
  const content = { value: EMPTY_BYTES, contentType: undefined, contentEncoding: undefined };
  const about = { content, ttlSeconds: undefined };
  const recent = writes
    .map(([id, timestamp]) => {
      const value = { ...content, value: utf8(id) };
      return recentOf(
        timestamp,
        writeIdentity({ ...about, writeId: parseWriteId(id), content: value }),
      );
    })
    .reduce(mergeRecent);
  const [id, timestamp] = writes[0] ?? ["", NO_TIMESTAMP];
  const version = {
    timestamp,
    actor: HIGHER_ACTOR,
    writeId: parseWriteId(id),
    content,
    expiresAt: undefined,
  };
  return encodeRecord(KEY, version, recent);
}

async function failureOf(operation: Promise<unknown>): Promise<string> {
  const error = await operation.then(
    (end) => JSON.stringify(end),
    (failure: unknown) => failure,
  );
  return error instanceof KvError ? `${error.code}, ${error.outcome}` : String(error);
}

const UNKNOWN_OUTCOME = "write-unknown, unknown";

/**
 * Lets only n1 accept the next write: n2 and n3 promise a higher ballot before the accept phase.
 */
function preemptAfterOneAccept(fixture: ProposerFixture): void {
  fixture.beforePhase.push(
    () => {},
    () => fixture.promiseCompetingBallot(nowPlus(1_000), [2, 3]),
  );
}

describe("a Paxos proposer", () => {
  test("does not build on its local replica's state if that replica missed the last proposal", async () => {
    const fixture = new ProposerFixture();
    // A competitor has promises from n2 and n3. This node's clock is behind, and its retry with a
    // higher ballot reaches only its local replica.
    fixture.promiseCompetingBallot(nowPlus(100), [2, 3], LOWER_ACTOR);
    for (const number of [2, 3]) fixture.replica(number).nextFaults.push(undefined, LOST);
    expect(await failureOf(fixture.put("lost"))).toBe("write-unavailable, not-applied");
    // The next ballot has the competitor's timestamp, so only the local replica rejects it.
    fixture.timestamps.push(nowPlus(100));
    const first = await fixture.put("first");
    if (first.kind !== "written") throw new Error("expected the unconditional write to succeed");
    const second = await fixture.put("second", {
      ifMatch: [etagOf({ timestamp: first.timestamp, writeId: parseWriteId("first") })],
    });
    expect(second.kind).toBe("written");
  });

  test("repeats the prepare phase after a configuration change that concerns the bucket", async () => {
    const fixture = new ProposerFixture();
    const phasesOfPut = async (id: string): Promise<number> => {
      // Each Paxos phase consumes one hook, so the missing hooks count the phases.
      const rounds = [() => {}, () => {}, () => {}];
      fixture.beforePhase.splice(0, Infinity, ...rounds);
      await fixture.put(id);
      return rounds.length - fixture.beforePhase.length;
    };
    // 2 phases are prepare and accept; 1 is accept only.
    expect([await phasesOfPut("first"), await phasesOfPut("second")]).toEqual([2, 1]);
    fixture.configVersion = 2;
    expect([await phasesOfPut("third"), await phasesOfPut("fourth")]).toEqual([2, 1]);
  });

  test("commits without a response from its local replica", async () => {
    const fixture = new ProposerFixture();
    await fixture.put("first");
    fixture.replica(1).nextFaults.push("silence");
    expect((await fixture.put("second")).kind).toBe("written");
    expect(fixture.time.now()).toBeLessThan(100);
  });

  test("commits even if a disk error prevents it from assigning timestamps after the prepare phase", async () => {
    const fixture = new ProposerFixture();
    fixture.timestamps.push(nowPlus(2), new StorageError("io", "injected"));
    expect((await fixture.put("first")).kind).toBe("written");
  });

  test("retries without waiting for an unresponsive replica when it is preempted", async () => {
    const fixture = new ProposerFixture();
    fixture.promiseCompetingBallot(nowPlus(100), [2]);
    fixture.replica(3).nextFaults.push("silence");
    expect((await fixture.put("w")).kind).toBe("written");
    expect(fixture.time.now()).toBeLessThan(100);
  });
});

describe("a write that is preempted by a higher Paxos ballot after one replica accepted it", () => {
  test("fails with write-unknown if the proposer's disk then fails", async () => {
    const fixture = new ProposerFixture();
    preemptAfterOneAccept(fixture);
    fixture.timestamps.push(nowPlus(2), new StorageError("io", "injected"));
    expect(await failureOf(fixture.put("w"))).toBe(UNKNOWN_OUTCOME);
  });

  test("is not reapplied if a write with a much later timestamp has evicted its write id", async () => {
    const fixture = new ProposerFixture();
    preemptAfterOneAccept(fixture);
    const ahead = nowPlus((RECENT_MS + 1_000) * TIMESTAMPS_PER_MS);
    fixture.beforePhase.push(() =>
      fixture.acceptCompetingRecord(recordAfter(["other", ahead], ["w", nowPlus(2)])),
    );
    expect(await failureOf(fixture.put("w"))).toBe(UNKNOWN_OUTCOME);
  });

  test("is not reapplied if the first of its two proposals was committed and its write id was evicted", async () => {
    const fixture = new ProposerFixture();
    preemptAfterOneAccept(fixture);
    fixture.timestamps.push(nowPlus(2), nowPlus(500));
    // A different replica accepts the second proposal. Other writes then build on the first.
    fixture.replica(1).nextFaults.push(undefined, undefined, LOST, LOST);
    fixture.beforePhase.push(
      () => {},
      () => fixture.promiseCompetingBallot(nowPlus(2_000), [3]),
      () => {
        const others = Array.from(
          { length: RECENT_MAX },
          (_, i) => [`o${i}`, nowPlus(3 + i)] as const,
        );
        fixture.acceptCompetingRecord(recordAfter(...others.toReversed(), ["w", nowPlus(2)]));
      },
    );
    expect(await failureOf(fixture.put("w"))).toBe(UNKNOWN_OUTCOME);
  });
});

describe("a retried write that one replica already stores", () => {
  test("is not reapplied if its write id is evicted before its proposal commits", async () => {
    const fixture = new ProposerFixture();
    fixture.acceptCompetingRecord(recordAfter(["w", nowPlus(-10)]), [1]);
    fixture.beforePhase.push(
      () => {},
      () => fixture.promiseCompetingBallot(nowPlus(1_000), [1, 2, 3]),
      () => {
        const others = Array.from(
          { length: RECENT_MAX },
          (_, i) => [`o${i}`, nowPlus(3 + i)] as const,
        );
        fixture.acceptCompetingRecord(recordAfter(...others.toReversed(), ["w", nowPlus(-10)]));
      },
    );
    expect(await failureOf(fixture.put("w"))).toBe(UNKNOWN_OUTCOME);
  });
});
