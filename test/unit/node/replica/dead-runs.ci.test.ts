// A queue in one partition key, on one replica. Job i has the key `q/` + i, padded to five digits.

import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { EMPTY_BYTES, utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseKey, type Key } from "../../../../src/core/ids.ts";
import type { ListResponse } from "../../../../src/core/messages/list.ts";
import { partitionOfRecordKey, recordKey } from "../../../../src/core/record-key.ts";
import { encodeRecord } from "../../../../src/core/version/lww/lww-record.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { ReplicaHarness, writeOf } from "../support.ts";

interface Poll {
  readonly reverse: boolean;
  readonly limit?: number;
  readonly nowMs?: number;
  readonly after?: number | undefined;
}

const keyOf = (job: number): Key => parseKey(utf8(`q/${String(job).padStart(5, "0")}`));
const addressOf = (job: number) => recordKey(DEFAULT_BUCKET, keyOf(job), 1);
const jobsFrom = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, at) => first + at);

class Queue {
  readonly harness: ReplicaHarness;
  #writes = 0;

  private constructor(harness: ReplicaHarness) {
    this.harness = harness;
  }

  static async withTombstones(jobs: readonly number[]): Promise<Queue> {
    const queue = new Queue(await ReplicaHarness.open({ commitQueueMax: 10_000 }));
    for (const job of jobs) queue.write(job, undefined);
    await queue.harness.settle();
    return queue;
  }

  /** An undefined value is a delete. */
  write(job: number, value: string | undefined, expiresAtMs?: number): void {
    const { version } = writeOf("k", value, ++this.#writes, "w", expiresAtMs).record;
    const key = addressOf(job);
    this.harness.write({ key, record: encodeRecord(key, version, EMPTY_BYTES) });
  }

  /** Requests pages until it has `limit` jobs. */
  async poll({ reverse, limit = 10, nowMs = 0, after }: Poll) {
    const found = { jobs: [] as number[], scanned: 0 };
    let through = after === undefined ? undefined : keyOf(after);
    do {
      const range = { bucket: DEFAULT_BUCKET, partitionSegments: 1, prefix: utf8("q/"), reverse };
      const request = {
        range: { ...range, after: through },
        partitions: [partitionOfRecordKey(addressOf(0))],
        entriesMax: limit - found.jobs.length,
        aliveAt: timestampOfMs(nowMs),
        withRecent: false,
        withWork: true,
      };
      const page = await new Promise<ListResponse>((resolve, reject) =>
        this.harness.replica.list(request, Infinity, (response) =>
          response.kind === "ok" ? resolve(response.value) : reject(new Error(response.reason)),
        ),
      );
      found.jobs.push(...page.entries.map(({ key }) => Number(utf8Text(key)?.slice(2))));
      found.scanned += page.scanned ?? Infinity;
      through = page.through;
    } while (through !== undefined && found.jobs.length < limit);
    return found;
  }
}

test.each([
  { kind: "queue", reverse: false, jobAt: (turn: number) => 8_000 + turn, scannedMax: 50 },
  { kind: "reversed queue", reverse: true, jobAt: (turn: number) => 2_999 - turn, scannedMax: 50 },
  { kind: "stack", reverse: true, jobAt: (turn: number) => 8_000 + turn, scannedMax: 50 },
  // Each job is written between tombstones, and so drops one run of 256.
  {
    kind: "priority queue",
    reverse: false,
    jobAt: (turn: number) => 3_500 + 7 * turn,
    scannedMax: 300,
  },
])(
  "a poll of a live $kind behind 5,000 tombstones reads at most $scannedMax records",
  async ({ reverse, jobAt, scannedMax }) => {
    const queue = await Queue.withTombstones(jobsFrom(3_000, 5_000));
    expect((await queue.poll({ reverse })).scanned).toBe(5_000);
    for (const job of jobsFrom(0, 300).map(jobAt)) {
      queue.write(job, "job");
      await queue.harness.time.advance(1_000);
      const { jobs, scanned } = await queue.poll({ reverse });
      expect(jobs).toEqual([job]);
      expect(scanned).toBeLessThanOrEqual(scannedMax);
      queue.write(job, undefined);
    }
  },
);

test("a listing whose clock is behind still skips tombstones, but not values that expire in between", async () => {
  const queue = await Queue.withTombstones(jobsFrom(0, 1_000));
  for (const job of jobsFrom(1_000, 100)) queue.write(job, "job", 5);
  await queue.harness.settle();
  expect((await queue.poll({ reverse: false, nowMs: 5 })).jobs).toEqual([]);
  const { jobs, scanned } = await queue.poll({ reverse: false, nowMs: 4 });
  expect([jobs, scanned < 1_000]).toEqual([jobsFrom(1_000, 10), true]);
});

test("a listing includes a key whose batch was on its way to the disk during the previous listing", async () => {
  const queue = await Queue.withTombstones(jobsFrom(0, 100));
  const release = queue.harness.blockDisk("batch");
  queue.write(50, "job");
  await queue.harness.settle();
  expect((await queue.poll({ reverse: false })).jobs).toEqual([]);
  release();
  await queue.harness.settle();
  expect((await queue.poll({ reverse: false })).jobs).toEqual([50]);
});

test("listings in both directions match a model while keys are written, deleted and expire", async () => {
  const rng = new SeededRng(1);
  const all = jobsFrom(0, 700);
  const queue = await Queue.withTombstones(all.filter(() => rng.below(4) > 0));
  /** When each job expires. */
  const expiries = new Map<number, number>();
  const change = (): void => {
    const live = [...expiries.keys()];
    const isDelete = rng.below(12) < live.length;
    const job = (isDelete ? live[rng.below(live.length)] : undefined) ?? rng.below(all.length);
    if (isDelete) expiries.delete(job);
    else expiries.set(job, 1 + rng.below(4));
    queue.write(job, isDelete ? undefined : "job", expiries.get(job));
  };
  const randomPoll = (): Required<Poll> => ({
    reverse: rng.below(2) === 0,
    limit: 1 + rng.below(12),
    nowMs: rng.below(4),
    after: rng.below(2) === 0 ? undefined : rng.below(all.length),
  });
  for (let step = 0; step < 300; step++) {
    // These listings overlap each other and a write, which commits after one of their reads.
    let readsLeft = rng.below(4);
    queue.harness.disk.pause = async (work) => {
      if (work !== "handOver" || readsLeft-- !== 0) return;
      change();
      await queue.harness.settle();
    };
    await Promise.all([queue.poll(randomPoll()), queue.poll(randomPoll())]);
    readsLeft = -1;
    const poll = randomPoll();
    const { reverse, limit, nowMs, after } = poll;
    const expected = (reverse ? all.toReversed() : all)
      .filter((job) => after === undefined || (reverse ? job < after : job > after))
      .filter((job) => (expiries.get(job) ?? 0) > nowMs);
    expect([step, (await queue.poll(poll)).jobs]).toEqual([step, expected.slice(0, limit)]);
  }
});
