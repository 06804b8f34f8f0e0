import { describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../../src/core/ids.ts";
import { etagOf } from "../../../../src/core/version/etag.ts";
import { failureOf, LATENCY_MS } from "../../../support/virtual/virtual-cluster.ts";
import { open } from "../retries/attempts-cluster.ts";

const FAILOVER_MS_MAX = 400;
const IF_ABSENT = { condition: { ifNoneMatch: ["*"] } };

/** The key's proposer is n1, and the failure detectors have their samples. */
async function openWarm() {
  const opened = await open("strong");
  const { cluster, hold, n1 } = opened;
  await cluster.time.advance(3_000);
  return {
    ...opened,
    /** @returns the function that lets n1 read the requests that have waited */
    stall: () => hold((_request, { to }) => to === n1.id),
    quickly: async <T>(operation: Promise<T>): Promise<T> => {
      const begun = cluster.time.now();
      const result = await cluster.run(operation);
      expect(cluster.time.now() - begun).toBeLessThan(FAILOVER_MS_MAX);
      return result;
    },
    forwards: () => cluster.requests.filter(({ kind }) => kind === "forward").map(({ to }) => to),
  };
}

describe("a silent proposer", () => {
  test("delays a write by under 400 ms, and does not undo 40 later writes when it resumes", async () => {
    const { key, n3, stall, quickly, overwrite, values } = await openWarm();
    const resume = stall();
    await quickly(n3.put(key, "first"));
    await overwrite(n3);
    resume();
    expect(await values()).toEqual(["later 40"]);
  });

  test.each(["request", "response"])(
    "counts an increment once if its %s is held up",
    async (leg) => {
      const { cluster, key, n1, n3, quickly, values } = await openWarm();
      cluster.deliveryPolicy = (message) =>
        message.leg === leg && (leg === "request" ? message.to : message.from) === n1.id
          ? [800]
          : [LATENCY_MS];
      expect((await quickly(n3.increment(key))).counter).toBe(1);
      expect(await values()).toEqual(["1"]);
    },
  );

  test("is not replaced for a write whose client has given up", async () => {
    const { cluster, key, n1, n3, stall, forwards } = await openWarm();
    const arrival = { receivedAt: 0, showsDelay: false, isAbandoned: false };
    stall();
    const failure = failureOf(n3.put(key, "v", { arrival }));
    await cluster.time.advance(100);
    arrival.isAbandoned = true;
    await cluster.run(failure);
    expect(forwards()).toEqual([n1.id]);
  });

  test("does not fail the writes of a batch", async () => {
    const { n3, stall, quickly, cluster, n1 } = await openWarm();
    const content = { value: utf8("v"), contentType: undefined, contentEncoding: undefined };
    const unset = {
      w: undefined,
      durability: undefined,
      ttlSeconds: undefined,
      writeId: undefined,
    };
    const items = Array.from({ length: 20 }, (_, i) => {
      const key = parseKey(utf8(`key-${i}`));
      return { ...unset, kind: "write", bucket: DEFAULT_BUCKET, key, content, attempt: 1 } as const;
    });
    stall();
    const results = await quickly(n3.operations.batch({ items, timeoutMs: undefined }));
    expect(results.map(({ kind }) => kind)).toEqual(items.map(() => "write"));
    expect(cluster.requests).toContainEqual(
      expect.objectContaining({ kind: "forward-many", to: n1.id }),
    );
  });

  test("does not hold up the acquisition of a free lock", async () => {
    const { cluster, key, n3, stall } = await openWarm();
    stall();
    const begun = cluster.time.now();
    await cluster.run(n3.put(key, "me", { ...IF_ABSENT, wait: { hasLeft: () => false } }));
    // The wait is a long poll, so the silence begins with the next heartbeat.
    expect(cluster.time.now() - begun).toBeLessThan(FAILOVER_MS_MAX + 250);
  });

  test("cannot apply a write whose If-Match is outdated, so that is rejected at once", async () => {
    const { cluster, key, n3, stall, quickly } = await openWarm();
    const { version } = await cluster.run(n3.put(key, "1"));
    await cluster.run(n3.put(key, "2"));
    stall();
    const error = await quickly(
      failureOf(n3.put(key, "3", { condition: { ifMatch: [etagOf(version)] } })),
    );
    expect([error.code, error.outcome]).toEqual(["condition-unmet", "not-applied"]);
  });

  test.each(["condition", "limit"])(
    "may still apply a write whose %s fails now, so its outcome is unknown",
    async (what) => {
      const { cluster, key, n3, stall } = await openWarm();
      await cluster.run(n3.put(key, "1"));
      stall();
      const write = what === "limit" ? n3.increment(key, { max: 1 }) : n3.put(key, "2", IF_ABSENT);
      expect((await cluster.errorOf(write)).code).toBe("write-unknown");
    },
  );

  test("reports its success although the copy was rejected", async () => {
    const { cluster, key, n2, n3, stall, values } = await openWarm();
    await cluster.run(n3.put(key, "other"));
    const resume = stall();
    const write = n3.put(key, "me", IF_ABSENT);
    await cluster.time.advance(700);
    await cluster.run(n2.delete(key));
    resume();
    await cluster.run(write);
    expect(await values()).toEqual(["me"]);
  });

  test("confirms the rejection of the copy if it resumes", async () => {
    const { cluster, key, n1, n2, n3, stall, forwards } = await openWarm();
    await cluster.run(n1.put(key, "other"));
    const resume = stall();
    const failure = failureOf(n3.put(key, "me", IF_ABSENT));
    await cluster.time.advance(700);
    resume();
    const { code, outcome } = await cluster.run(failure);
    expect([code, outcome, forwards()]).toEqual(["condition-unmet", "not-applied", [n1.id, n2.id]]);
  });
});

test.each([1, 2, 3, 4, 5])(
  "an increment counts once if its proposer is killed after %i ms",
  async (ms) => {
    const { cluster, key, n1, n3, quickly } = await openWarm();
    const increment = n3.increment(key);
    await cluster.time.advance(ms);
    n1.kill();
    expect((await quickly(increment)).counter).toBe(1);
  },
);

test("a write succeeds if its proposer responds only to heartbeats", async () => {
  const { cluster, hold, key, n1, n3, values } = await openWarm();
  hold(({ kind }, { to }) => to === n1.id && kind !== "heartbeat");
  await cluster.run(n3.put(key, "v"));
  expect(await values()).toEqual(["v"]);
});

test.each([0, 50, 100, 150])(
  "a write is forwarded once if all links slow down, %i ms into a heartbeat interval",
  async (ms) => {
    const { cluster, key, n1, n3, forwards } = await openWarm();
    await cluster.run(n1.put(key, "1"));
    await cluster.time.advance(ms);
    cluster.deliveryPolicy = () => [220];
    await cluster.run(n3.put(key, "2"));
    expect(forwards()).toEqual([n1.id]);
  },
);

test.each([
  ["is not replaced while the others are congested", 2_000, 1],
  ["is replaced if the others have long been as distant", 200_000, 2],
])("a silent proposer %s", async (_, slowForMs, count) => {
  const { cluster, key, n1, n3, forwards } = await openWarm();
  cluster.deliveryPolicy = () => [65];
  await cluster.time.advance(slowForMs);
  cluster.silence([n1]);
  await cluster.run(Promise.allSettled([n3.put(key, "v")]));
  expect(forwards()).toHaveLength(count);
});

test("a proposer whose link fails after each reconnect is avoided until it has been stable for 5 s", async () => {
  const { cluster, key, n1, n2, n3, forwards } = await openWarm();
  const flap = async (): Promise<void> => {
    cluster.silence([n1]);
    await cluster.time.advance(2_000);
    cluster.unsilence([n1]);
    await cluster.time.advance(3_000);
    await cluster.run(n3.put(key, "v"));
  };
  for (let i = 0; i < 3; i++) await flap();
  await cluster.time.advance(5_000);
  await cluster.run(n3.put(key, "v"));
  expect(forwards()).toEqual([n1.id, n2.id, n2.id, n1.id]);
});

test("only the isolated node reports silent peers, long before it reports not ready", async () => {
  const { cluster, n1 } = await openWarm();
  cluster.silence([n1]);
  await cluster.time.advance(650);
  expect(cluster.nodes.map(({ node }) => node?.arePeersSilent)).toEqual([true, false, false]);
  expect(n1.cutOff).toBeUndefined();
});
