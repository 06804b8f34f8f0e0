// Concurrent single requests share their rounds, on virtual time. The first request finds the node idle, and runs alone.

import { describe, expect, test } from "vitest";
import { decodeRequest } from "../../../../src/core/messages/request.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import {
  failureOf,
  LATENCY_MS,
  valueOf,
  VirtualCluster,
} from "../../../support/virtual/virtual-cluster.ts";
import { get, summaryOf } from "./support.ts";

const MODES = ["lww", "siblings", "strong"] as const;
const KEYS = Array.from({ length: 16 }, (_, i) => `k${i}`);

/** Makes each call in an event of its own, as the HTTP server does. */
function arrive<T>({ time }: VirtualCluster, call: () => Promise<T>): Promise<T> {
  return new Promise((resolve) => time.after(0, () => resolve(call())));
}

function forEach<T>(
  cluster: VirtualCluster,
  keys: readonly string[],
  call: (key: string) => Promise<T>,
): Promise<T[]> {
  cluster.requests.length = 0;
  return cluster.run(Promise.all(keys.map((key) => arrive(cluster, () => call(key)))));
}

function sentKinds({ requests }: VirtualCluster): readonly string[] {
  return requests
    .map(({ kind }) => kind)
    .filter((kind) => /read|digest|timestamp|write/.test(kind))
    .toSorted();
}

describe("concurrent single requests (N=3 R=W=2)", () => {
  test.each(MODES)("share their messages in a %s bucket, and each is counted", async (mode) => {
    const cluster = await VirtualCluster.open({ bucket: { mode } });
    const n1 = cluster.node(1);
    await cluster.run(n1.put("warm-up", "v"));
    const written = await forEach(cluster, KEYS, (key) => n1.put(key, key));
    expect(new Set(written.map(({ version }) => version.writeId)).size).toBe(16);
    const kind = mode === "strong" ? "vote-many" : "write-many";
    expect(cluster.requests).toContainEqual(expect.objectContaining({ from: "n1", kind }));
    await cluster.time.advance(100);
    expect((await forEach(cluster, KEYS, (key) => n1.get(key))).map(valueOf)).toEqual(KEYS);
    expect(sentKinds(cluster)).toEqual(["digest", "digest-many"]);
    expect(n1.telemetry.count("requests", "read", mode, "ok")).toBe(16);
    expect(n1.telemetry.count("sharedRoundRequests", "read")).toBe(15);
  });

  test("do not make a lone request wait for any event", async () => {
    const cluster = await VirtualCluster.open();
    const read = cluster.node(1).get("k");
    expect(cluster.node(1).telemetry.gauge("inflightRequests")).toBe(1);
    await cluster.run(read);
  });

  test.each(MODES)("do not wait for a %s key whose replicas are silent", async (mode) => {
    const cluster = await VirtualCluster.open({ nodes: 5, bucket: { mode } });
    const n1 = cluster.node(1);
    const led = Array.from({ length: 500 }, (_, i) => `k${i}`).filter(
      (key) => cluster.preferenceList(key)[0] === "n1",
    );
    const [blocked = ""] = led;
    const silent = cluster.preferenceList(blocked).slice(1);
    const free =
      led.find((key) => !cluster.preferenceList(key).some((id) => silent.includes(id))) ?? "";
    await cluster.run(n1.put("warm-up", "v"));
    cluster.silence(cluster.nodes.filter(({ id }) => silent.includes(id)));
    const begun = cluster.time.now();
    const calls = [
      (key: string): Promise<unknown> => n1.get(key),
      (key: string): Promise<unknown> => n1.put(key, "v"),
    ];
    const failures = [
      n1.get(blocked),
      ...calls.map((call) => arrive(cluster, () => call(blocked))),
    ].map(failureOf);
    await cluster.run(Promise.all(calls.map((call) => arrive(cluster, () => call(free)))));
    expect(cluster.time.now() - begun).toBeLessThan(10 * LATENCY_MS);
    expect(n1.telemetry.count("sharedRoundRequests", mode === "strong" ? "promise" : "learn")).toBe(
      2,
    );
    await cluster.run(Promise.all(failures));
  });

  test("keep their own timeouts and log lines", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    cluster.silence([cluster.node(2), cluster.node(3)]);
    const begun = cluster.time.now();
    const timeouts = ["100", "500", "501", "525", "526"];
    const ends = await forEach(cluster, timeouts, async (ms) => {
      const { code } = await failureOf(n1.get("k", { timeoutMs: Number(ms), requestId: ms }));
      return [code, cluster.time.now() - begun];
    });
    expect(ends).toEqual([100, 500, 500, 525, 525].map((ms) => ["read-timeout", ms]));
    const lines = n1.telemetry.lines.filter(({ message }) => message === "an operation failed");
    expect(lines.map(({ fields }) => fields["requestId"])).toEqual(timeouts);
  });

  test("drop only the write whose client has left", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    const arrival = { receivedAt: cluster.time.now(), showsDelay: false, isAbandoned: true };
    const others = KEYS.map((key) => n1.put(key, "v"));
    const abandoned = n1.put("left", "v", { arrival });
    expect((await cluster.errorOf(abandoned)).outcome).toBe("not-applied");
    await cluster.run(Promise.all(others));
    expect(cluster.valuesOnDisk("left")).toEqual([undefined, undefined, undefined]);
  });

  test("read a corrupt and a large record, which the local replica sends without another round trip", async () => {
    const cluster = await VirtualCluster.open({ options: { recordCacheBytes: 0 } });
    const n1 = cluster.node(1);
    const large = "x".repeat(20_000);
    await cluster.run(n1.put("large", large, { w: 3 }));
    await cluster.run(n1.put("bad", "v", { w: 3 }));
    const read = async (key: string): Promise<unknown> => valueOf(await n1.get(key));
    expect(await forEach(cluster, ["a", "b", "large"], read)).toEqual([
      undefined,
      undefined,
      large,
    ]);
    await forEach(cluster, ["a", "b", "large"], read);
    expect(sentKinds(cluster)).toEqual(["digest-many"]);
    n1.corruptRecord("bad");
    expect(await forEach(cluster, ["a", "b", "bad"], read)).toEqual([undefined, undefined, "v"]);
    expect(sentKinds(cluster)).toContain("digest-many");
  });

  test("do not time out behind another key's disk read, even without a hedging budget", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    await cluster.run(n1.put("hot", "v", { w: 3 }));
    for (const { disk, clock } of cluster.nodes)
      disk.pause = (work) => (work === "getMany" ? sleep(clock, 600) : Promise.resolve());
    const timeOf = async (
      cold: string,
      call: (key: string) => Promise<unknown>,
    ): Promise<number | undefined> => {
      const begun = cluster.time.now();
      const times = await forEach(cluster, ["hot", cold, "hot"], (key) =>
        call(key).then(
          () => cluster.time.now() - begun,
          () => Infinity,
        ),
      );
      return times[2];
    };
    const options = { timeoutMs: 400 };
    expect(await timeOf("cold", (key) => n1.put(key, "v", options))).toBeLessThan(60);
    const reads: (number | undefined)[] = [];
    for (const cold of KEYS) reads.push(await timeOf(cold, (key) => n1.get(key, options)));
    expect(new Set(reads)).toEqual(new Set([50, 200].map((ms) => ms + 2 * LATENCY_MS)));
  });

  test("count a distant replica's first response, and not its repetition", async () => {
    const cluster = await VirtualCluster.open();
    cluster.deliveryPolicy = () => [40];
    const begun = cluster.time.now();
    await forEach(cluster, KEYS, (key) => cluster.node(1).get(key));
    expect(cluster.time.now() - begun).toBe(80);
    cluster.silence([cluster.node(3)]);
    const errors = await forEach(cluster, KEYS, (key) =>
      failureOf(cluster.node(1).get(key, { r: 3, timeoutMs: 400 })),
    );
    for (const { data } of errors) expect(data).toMatchObject({ needed: 3, acked: 2 });
  });

  test("log their slow replicas while their round goes on for others", async () => {
    const cluster = await VirtualCluster.open({ options: { slowOperationMs: 10 } });
    const n1 = cluster.node(1);
    cluster.deliveryPolicy = () => [10];
    cluster.silence([cluster.node(3)]);
    await forEach(cluster, ["a", "b", "all"], (key) =>
      n1.get(key, { r: key === "all" ? 3 : 2, requestId: key }).catch(() => undefined),
    );
    const line = n1.telemetry.lines.find(({ fields }) => fields["requestId"] === "b");
    expect(line?.fields["phases"]).toMatchObject([{ phase: "read", replicas: { n2: 20 } }]);
    expect(line?.fields["slowReplicas"]).toContain("n2");
  });

  test("leave their tombstones in the cache", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    await forEach(cluster, KEYS, (key) => n1.delete(key, { w: 3 }));
    const diskReads = (): number[] => cluster.nodes.map(({ disk }) => disk.calls.getMany);
    const before = diskReads();
    await forEach(cluster, KEYS, (key) => n1.get(key, { r: 3 }));
    expect(diskReads()).toEqual(before);
  });

  test("record a round as met if a stall delays it into the grace period", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    cluster.time.after(1.5 * LATENCY_MS, () => n1.clock.pause());
    cluster.time.after(300, () => n1.clock.resume());
    await forEach(cluster, KEYS, (key) => n1.get(key, { timeoutMs: 100 }));
    expect(n1.telemetry.observations("roundDuration", "read", "met")).toEqual([0.3, 0.3]);
  });

  test("request a repeated key only once, as a batch does", async () => {
    const cluster = await VirtualCluster.open();
    const n1 = cluster.node(1);
    await forEach(cluster, ["a", "b"], (key) => n1.put(key, key, { w: 3 }));
    const sizes: number[] = [];
    cluster.deliveryPolicy = ({ leg, request: bytes }) => {
      const { request } = decodeRequest(bytes);
      if (leg === "request" && request.kind === "digest-many") sizes.push(request.keys.length);
      return [LATENCY_MS];
    };
    const keys = ["a", "a", "a", "b", "a", "b"];
    expect((await forEach(cluster, keys, (key) => n1.get(key))).map(valueOf)).toEqual(keys);
    const batch = n1.operations.batch({ items: keys.map(get), timeoutMs: undefined });
    expect((await cluster.run(batch)).map(summaryOf)).toEqual(keys);
    expect(sizes).toEqual([2, 2]);
  });
});
