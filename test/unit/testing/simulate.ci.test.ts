// `simulate` from source. test/e2e/testing runs the package, in other processes and test runners.
import { AsyncLocalStorage } from "node:async_hooks";
import assert from "node:assert/strict";
import nodeCrypto, { randomBytes, randomInt, randomUUID } from "node:crypto";
import { readFile } from "node:fs/promises";
import process from "node:process";
import timers from "node:timers";
import promises, { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { afterEach, expect, test, vi } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { simulate, type SimulatedCluster } from "../../../src/testing/testing.ts";

const HOUR_MS = 3_600_000;
const ONE = { seed: 1, nodes: 1 };
const realTimeout = setTimeout;

afterEach(() => void vi.useRealTimers().unstubAllEnvs().unstubAllGlobals());

async function observe({ client }: SimulatedCluster): Promise<unknown[]> {
  await client.put("k", randomUUID());
  await sleep(Math.random() * 100);
  return [
    (await client.get("k")).text(),
    [Date.now(), new Date().toISOString(), Date(), Temporal.Now.plainDateTimeISO().toString()],
    [performance.now(), process.hrtime(), process.hrtime.bigint(), process.uptime()],
    [
      crypto.randomUUID(),
      crypto.getRandomValues(new Uint32Array(2)),
      nodeCrypto.getRandomValues(new Uint8Array(8)),
    ],
    [
      randomBytes(8),
      await promisify(randomBytes)(8),
      randomInt(2 ** 40),
      nodeCrypto.randomUUIDv7(),
    ],
  ];
}

function globals(): unknown[] {
  const owners = [
    globalThis,
    process,
    process.hrtime,
    Math,
    Date,
    performance,
    crypto,
    AbortSignal,
    Temporal.Now,
    Date.prototype,
    Intl.DateTimeFormat.prototype,
    KvClient.prototype,
  ];
  const functionsOf = (owner: object): unknown[] =>
    Reflect.ownKeys(owner).flatMap((key) => {
      const property: { value?: unknown; get?: unknown } = {
        ...Object.getOwnPropertyDescriptor(owner, key),
      };
      const value = property.value ?? property.get;
      return typeof value === "function" ? [value] : [];
    });
  return [
    ...[...owners, nodeCrypto, timers, promises, promises.scheduler].flatMap(functionsOf),
    sleep,
    randomUUID,
  ];
}

test("a seed decides every clock and random value, also under fake timers and beside another run", async () => {
  const first = await simulate({ seed: 1 }, observe);
  const [again, other] = await Promise.all([
    simulate({ seed: "1" }, observe),
    simulate({ seed: 2 }, observe),
  ]);
  expect(again).toEqual(first);
  expect(other[0]).not.toEqual(first[0]);
  vi.useFakeTimers({
    toFake: ["setTimeout", "setImmediate", "Date", "performance", "queueMicrotask", "hrtime"],
  });
  expect(await simulate({ seed: 1 }, observe)).toEqual(first);
});

test("an hour passes for timers, signals and TTLs alike", async () => {
  await simulate(ONE, async ({ client }) => {
    await client.put("k", "1", { ttlSeconds: 3_600 });
    const [begun, signal, context] = [
      Date.now(),
      AbortSignal.timeout(HOUR_MS),
      new AsyncLocalStorage(),
    ];
    const ticks: unknown[] = [];
    using _ = context.run("tick", () =>
      setInterval(() => ticks.push(context.getStore()), HOUR_MS / 2 - 1),
    );
    clearTimeout(Number(setTimeout(() => ticks.push("cleared"), 1)));
    await promisify(setTimeout)(HOUR_MS - 1_000);
    expect([(await client.get("k")).kind, signal.aborted]).toEqual(["value", false]);
    await expect(sleep(HOUR_MS, 0, { signal })).rejects.toMatchObject({ name: "AbortError" });
    expect([Date.now() - begun, ticks]).toEqual([HOUR_MS, ["tick", "tick"]]);
    expect((await client.get("k")).kind).toBe("absent");
  });
});

test("a run does not need Temporal, which some builds of Node.js lack", async () => {
  vi.stubGlobal("Temporal", undefined);
  expect(await simulate(ONE, () => sleep(1, "ran"))).toBe("ran");
});

type Note = (event: string) => void;

/** Each program notes what happens, and ends by calling `done`. */
const TIMER_PROGRAMS: Record<string, (note: Note, done: () => void) => unknown> = {
  "invalid arguments": async (note, done) => {
    const bad = (value: unknown): never => value as never;
    const noFunction = undefined as unknown as () => void;
    const calls: (() => unknown)[] = [
      ...[10.5, -1, 2 ** 32, undefined, "1"].map((ms) => () => AbortSignal.timeout(bad(ms))),
      () => setTimeout(noFunction, 1),
      () => setInterval(() => {}, bad(1n)),
      () => setImmediate(noFunction),
      () => sleep(bad("1")),
      ...[null, [], { signal: null }, { signal: {} }, { ref: 1 }].map(
        (options) => () => sleep(1, 0, bad(options)),
      ),
      () => nextTurn(0, bad(null)),
      () => promises.setInterval(bad("1")).next(),
      () => promises.scheduler.wait(bad(null)),
      () => sleep(undefined, 0, { signal: undefined, ref: undefined }),
    ];
    for (const call of calls) note(await Promise.try(call).then(() => "accepted", String));
    done();
  },
  "a callback's this": (note, done) => {
    const timer: unknown = setInterval(function (this: NodeJS.Timeout) {
      note(`${this === timer}`);
      clearInterval(this);
      setTimeout(done, 5);
    }, 1);
  },
  "ticks and promises in a callback": (note, done) => {
    const queue = (next: () => void) => (): void => {
      void Promise.resolve("promise").then(note).then(next);
      process.nextTick(note, "tick");
    };
    const second = (): unknown => setImmediate(queue(done));
    setTimeout(queue(second), 1);
  },
  "delays with fractions": (note, done) => {
    setTimeout(note, 10.9, "first");
    setTimeout(note, 10.1, "second");
    setTimeout(done, 10);
  },
  "an interval and a timeout that its callback sets": (note, done) => {
    const timer = setInterval(() => {
      note("interval");
      setTimeout(() => {
        clearInterval(timer);
        done();
      }, 5);
    }, 5);
  },
  "the wrong function to clear": (note, done) => {
    clearTimeout(setImmediate(note, "immediate") as never);
    setImmediate(() => {
      clearImmediate(setTimeout(note, 1, "timeout") as never);
      setTimeout(done, 1);
    });
  },
};

test.each(Object.entries(TIMER_PROGRAMS))("timers treat %s as Node.js does", async (_, program) => {
  const run = async (): Promise<string[]> => {
    const events: string[] = [];
    await new Promise<void>((done) => program((event) => events.push(event), done));
    return [...events];
  };
  expect(await simulate(ONE, run)).toEqual(await run());
});

test("marks, measures, the time origin and date formats follow virtual time", async () => {
  const years = new Intl.DateTimeFormat("en", { year: "numeric" });
  await simulate(ONE, async () => {
    performance.mark("a");
    await sleep(500);
    performance.mark("b");
    await sleep(250);
    const measures = [performance.measure("m", "a", "b"), performance.measure("m", "a")];
    expect(measures.map(({ duration }) => duration)).toEqual([500, 750]);
    expect(Math.floor(performance.timeOrigin + performance.now())).toBe(Date.now());
    expect([years.format(), years.formatToParts()[0]?.value]).toEqual(["2023", "2023"]);
    expect(new Date().constructor).toBe(Date);
  });
});

test("an assertion inside transact fails the run if a fault hides it, but not after a conflict", async () => {
  const run = (disturb: (cluster: SimulatedCluster) => Promise<unknown>) =>
    simulate({ ...ONE, buckets: { b: { mode: "strong" } } }, (cluster) =>
      cluster.client
        .transact(async (tx) => {
          if ((await tx.get("k", { bucket: "b" })).kind !== "absent") return "passed";
          await disturb(cluster);
          return assert.fail("my invariant");
        })
        .catch((error: Error) => error.name),
    );
  const message = /an assertion failed inside transact: my invariant.*with the seed 1/s;
  await expect(run((cluster) => cluster.loseRequests())).rejects.toThrow(message);
  expect(await run(({ client }) => client.put("k", "1", { bucket: "b" }))).toBe("passed");
  expect(await run(() => sleep(1))).toBe("AssertionError");
});

test("after a month's sleep, every node serves at once, and a lease has ended", async () => {
  await simulate({ seed: 1, buckets: { b: { mode: "strong" } } }, async (cluster) => {
    const options = { bucket: "b", ifAbsent: true };
    await cluster.client.put("n1", "1", { ...options, lease: true, ttlSeconds: 3_600 });
    await cluster.advanceTime(30 * 24 * HOUR_MS);
    await Promise.all(cluster.nodes.map((id) => cluster.clientOf(id).put(id, "2", options)));
    expect((await cluster.client.get("n1", { bucket: "b" })).text()).toBe("2");
  });
});

test("a timer never seems to fire early, whatever fractions came before", async () => {
  await simulate(ONE, async () => {
    for (let round = 0; round < 20; round++) {
      await sleep(1 + Math.random());
      const start = performance.now();
      await sleep(1_000);
      expect(performance.now() - start).toBe(1_000);
    }
  });
});

test("a new cluster accepts a join while a member is down, which then needs no resync", async () => {
  await simulate({ seed: 1 }, async (cluster) => {
    await cluster.stopNode("n1");
    expect(await cluster.addNode()).toBe("n4");
    await cluster.startNode("n1");
    const status = await cluster.client.admin.cluster(cluster.endpointOf("n1"));
    expect(status).toMatchObject({ resync: null });
  });
});

test("code that the run has not started keeps the real clock", async () => {
  let outside = 0;
  const timer = setInterval(() => (outside = Date.now()), 1);
  const before = Date.now();
  await simulate(ONE, async () => {
    for (outside = 0; outside === 0;) await sleep(10);
  }).finally(() => clearInterval(timer));
  expect(outside).toBeGreaterThanOrEqual(before);
});

test("a failure keeps its error, names the seed that replays it, and restores every global", async () => {
  await simulate(ONE, observe);
  const before = globals();
  const fail = (): never => {
    throw new RangeError(`${Math.random()}`);
  };
  const error = await simulate({ nodes: 1 }, fail).catch((thrown: Error) => thrown);
  expect(error).toBeInstanceOf(RangeError);
  const [, seed = "none"] = /run the test with QUORATE_SEED=(\d+)\./.exec(error.stack ?? "") ?? [];
  vi.stubEnv("QUORATE_SEED", seed);
  await expect(simulate({ nodes: 1 }, fail)).rejects.toThrow(error.message);
  await expect(simulate(ONE, fail)).rejects.toThrow("pass { seed: 1 } to simulate");
  expect(globals().filter((value, index) => value !== before[index])).toEqual([]);
});

test.each<[string, (cluster: SimulatedCluster) => unknown]>([
  ["the run used the file system", () => void readFile(import.meta.filename)],
  [
    "something outside the simulation",
    async () => {
      const ticking = setInterval(() => {}, 1);
      await new Promise((resolve) => realTimeout(resolve, 1));
      clearInterval(ticking);
    },
  ],
  ["the run can never end", ({ client }) => client.get("k").then(() => new Promise(() => {}))],
  [
    "not valid JSON",
    () => {
      setTimeout(() => JSON.parse("thrown in a timer"), 1);
      return sleep(10);
    },
  ],
  // If vitest's listeners got these two errors, it would fail the whole suite.
  ["in the background", () => sleep(10, void Promise.reject(new Error("in the background")))],
  ["in a tick", () => sleep(10, process.nextTick(assert.fail, "in a tick"))],
  ["a frozen error", () => Promise.reject(Object.freeze(new Error("a frozen error")))],
  ["cannot be called within a simulation", () => simulate(() => {})],
  [
    "is not a node of the simulation",
    ({ endpoints }) =>
      new KvClient({ endpoints: endpoints.map((url) => url.replace("http", "https")) }).get("k"),
  ],
])("a run fails with '%s' and its seed", async (message, body) => {
  await expect(simulate(ONE, body)).rejects.toThrow(new RegExp(`${message}.*with the seed 1`, "s"));
});

test.each([
  [
    "holds a lock for too long",
    ({ client }: SimulatedCluster) => client.lock("k", { bucket: "b" }).then(() => sleep(HOUR_MS)),
  ],
  [
    "polls with immediates",
    async () => {
      for (;;) await nextTurn();
    },
  ],
])("a run that %s ends at its time limit", async (_, body) => {
  const options = { ...ONE, timeLimitMs: 10_000, buckets: { b: { mode: "strong" } } } as const;
  await expect(simulate(options, body)).rejects.toThrow("has not ended after 10000 ms");
});

test("a client or cluster of an earlier run is reported", async () => {
  const earlier = await simulate(ONE, (cluster) => cluster.client.get("k").then(() => cluster));
  await expect(simulate(ONE, () => earlier.client.get("k"))).rejects.toThrow("an earlier run");
  await expect(earlier.heal()).rejects.toThrow("only within its own run");
});

test.each([
  [{ seeds: 1 }, "did you mean seed?"],
  [{ seed: Number.NaN }, "the option seed takes"],
  [{ seed: "" }, "the option seed takes"],
  [{ hints: "no" }, "the option hints takes true or false"],
  [{ timeLimitMs: Infinity }, "the option timeLimitMs takes 1 to"],
  [{ buckets: { a: { mode: "fast" } } }, "'fast' is not one of"],
])("the options %j are rejected", async (options, message) => {
  await expect(simulate(options as object, () => {})).rejects.toThrow(message);
});
