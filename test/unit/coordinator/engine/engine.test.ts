// The engine with a stub phase, whose items are numbers. Each round has the replicas n1 (local) and n2, and needs both.

import { expect, test } from "vitest";
import { OperationContext } from "../../../../src/coordinator/engine/operation-context.ts";
import { Engine } from "../../../../src/coordinator/engine/engine.ts";
import type { Phase, Recipient } from "../../../../src/coordinator/engine/phase.ts";
import { Round, type RoundEnd } from "../../../../src/coordinator/engine/round.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey, parseNodeId } from "../../../../src/core/ids.ts";
import {
  BATCH_ITEMS_MAX,
  GROUP_BYTES_MAX,
  GROUPED_VALUE_BYTES_MAX,
} from "../../../../src/core/limits/batch-limits.ts";
import { WriteQuorum } from "../../../../src/core/quorum/write-quorum.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import type { ReplicaResponse } from "../../../../src/core/response.ts";
import { NEVER } from "../../../../src/ports/buggify.ts";
import type { Clock } from "../../../../src/ports/clock.ts";
import type { Replicas } from "../../../../src/ports/replicas.ts";
import type { Span } from "../../../../src/ports/tracing.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const [LOCAL, PEER] = [parseNodeId("n1"), parseNodeId("n2")];
const APPLIED: ReplicaResponse<"applied"> = { kind: "ok", value: "applied" };

interface RoundSettings {
  readonly bucket?: string;
  readonly bytes?: number;
  readonly timeoutMs?: number;
  readonly batch?: object;
  readonly span?: Span;
}

class Fixture {
  readonly time = new VirtualTime({ drain });
  /** What was sent to the peer. */
  readonly messages: (Pick<Recipient, "deadline" | "span"> & { items: readonly number[] })[] = [];
  /** undefined: the peer does not respond. */
  response: ReplicaResponse<"applied"> | undefined = APPLIED;
  timers = 0;
  readonly #clock: Clock = this.time.clock();
  readonly #engine: Engine;
  readonly #phase: Phase<number, "applied">;
  #items = 0;

  constructor(properties: Pick<Phase<never, never>, "sendsAtOnce"> = { sendsAtOnce: true }) {
    const base = this.#clock;
    const clock: Clock = {
      now: () => base.now(),
      wallMs: () => base.wallMs(),
      soon: (action) => base.soon(action),
      after: (delayMs, action) => {
        this.timers += 1;
        return base.after(delayMs, action);
      },
    };
    const replicas = { self: LOCAL, of: () => ({}), isPrompt: () => true } as unknown as Replicas;
    const modules = { buggify: NEVER, clock, replicas, telemetry: new RecordingTelemetry() };
    this.#engine = new Engine({ spareDelayMs: 50, spareDelayMinMs: 5 }, modules);
    this.#phase = {
      name: "stub",
      ...properties,
      sendMany: ({ deadline, isLocal, span }, items, onResponse) => {
        if (!isLocal) this.messages.push({ deadline, items, span });
        const response = isLocal ? APPLIED : this.response;
        if (response !== undefined) onResponse({ kind: "ok", value: items.map(() => response) });
      },
    };
  }

  run({
    bucket = "b",
    bytes = 0,
    timeoutMs = 1_000,
    batch,
    span,
  }: RoundSettings): Promise<RoundEnd> {
    const opContext = new OperationContext(this.#clock, timeoutMs, timeoutMs, span);
    opContext.batch = batch;
    const replicas = [PEER, LOCAL];
    const round = new Round({
      phase: this.#phase,
      item: this.#items++,
      sharedKey: recordKey(parseBucketName(bucket), parseKey(utf8("k")), undefined),
      bytes,
      replicas,
      quorum: new WriteQuorum({ replicas, needed: 2 }),
      opContext,
    });
    return this.#engine.run(round);
  }

  /** Starts the rounds together. @returns the items of each message to the peer */
  async messagesOf(rounds: readonly RoundSettings[]): Promise<readonly (readonly number[])[]> {
    await this.time.settled(Promise.all(rounds.map((round) => this.run(round))));
    return this.messages.map(({ items }) => items);
  }
}

function times(length: number, round: RoundSettings): readonly RoundSettings[] {
  return Array.from({ length }, () => round);
}

function stubSpan(): Span {
  const span = { child: () => span, end: () => {} } as unknown as Span;
  return span;
}

test("a round whose deadline has passed ends without sending anything", async () => {
  const fixture = new Fixture();
  expect(await fixture.run({ timeoutMs: 0 })).toBe("deadline");
  expect(fixture.messages).toEqual([]);
});

test("an idle engine ends a round that is refused synchronously without waiting for any event", async () => {
  const fixture = new Fixture({ sendsAtOnce: false });
  fixture.response = { kind: "refused", reason: "overloaded" };
  expect(await fixture.run({})).toBe("unreachable");
  expect(fixture.timers).toBe(0);
});

test("100 unanswered messages of different buckets share one timer", async () => {
  const fixture = new Fixture();
  fixture.response = undefined;
  const ends = Array.from({ length: 100 }, (_, at) => fixture.run({ bucket: `b${at}` }));
  expect(new Set(await fixture.time.settled(Promise.all(ends)))).toEqual(new Set(["deadline"]));
  expect([fixture.messages.length, fixture.timers, fixture.time.now()]).toEqual([100, 1, 1_000]);
});

test("a message is filled exactly to its limits of keys and bytes, and a large value has its own", async () => {
  const sizesOf = async (rounds: readonly RoundSettings[]): Promise<readonly number[]> =>
    (await new Fixture().messagesOf(rounds)).map(({ length }) => length);
  expect(await sizesOf(times(BATCH_ITEMS_MAX + 1, {}))).toEqual([BATCH_ITEMS_MAX, 1]);
  const full = times(32, { bytes: GROUP_BYTES_MAX / 32 });
  expect(await sizesOf([...full, { bytes: 1 }])).toEqual([32, 1]);
  expect(await sizesOf(times(2, { bytes: GROUPED_VALUE_BYTES_MAX }))).toEqual([2]);
  expect(await sizesOf(times(2, { bytes: GROUPED_VALUE_BYTES_MAX + 1 }))).toEqual([1, 1]);
});

test("a message has its keys' earliest deadline, which costs a single request at most 10 ms", async () => {
  const fixture = new Fixture();
  const timeouts = [1_000, 990, 989, 1_001, 100];
  await fixture.messagesOf(timeouts.map((timeoutMs) => ({ timeoutMs })));
  expect(fixture.messages.map(({ deadline, items }) => [deadline, items])).toEqual([
    [990, [0, 1]],
    [989, [2]],
    [1_001, [3]],
    [100, [4]],
  ]);
});

test("a batch shares no message with other clients", async () => {
  const batch = {};
  const rounds = [{ batch }, {}, { batch }, { batch: {} }, {}];
  expect(await new Fixture().messagesOf(rounds)).toEqual([[0, 2], [1, 4], [3]]);
});

test("a traced request shares a message with others, but not with another traced one", async () => {
  const fixture = new Fixture();
  const [first, second] = [stubSpan(), stubSpan()];
  expect(await fixture.messagesOf([{}, { span: first }, { span: second }])).toEqual([[0, 1], [2]]);
  expect(fixture.messages[0]?.span).toBe(first);
  expect(fixture.messages[1]?.span).toBe(second);
});
