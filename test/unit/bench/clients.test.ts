// The benchmark that compares client libraries. A contender is one of the systems being compared.
import { expect, test } from "vitest";
import { batchBodies } from "../../../bench/compare/clients/batches.ts";
import { tableOf } from "../../../bench/compare/clients/markdown.ts";
import { partsOf } from "../../../bench/compare/clients/parts.ts";
import { valueOf, verifyingSession } from "../../../bench/compare/clients/store.ts";
import { parseOptions } from "../../../bench/compare/options.ts";
import { interleaved } from "../../../bench/compare/rounds.ts";
import type { Sample } from "../../../bench/compare/sample.ts";

/** One round of GETs. Only the rate and the median latency vary. */
function sample(contender: string, round: number, perSecond: number): Sample {
  const latencies = { p50Ms: 1_000 / perSecond, p99Ms: 9, p999Ms: 9 };
  const load = {
    driver: "wrk",
    requests: 1_000,
    perSecond,
    errors: 1,
    clientCpuSeconds: 0.05,
    ...latencies,
  } as const;
  return {
    contender,
    workload: "GET",
    round,
    load,
    cpuMicrosPerRequest: 70,
    writtenBytesPerPut: undefined,
  };
}

test("the client benchmark reports the median of the per-round ratios, not the ratio of the medians", () => {
  const samples = [
    ...[1_000, 2_000, 9_000].map((rate, round) => sample("KvClient", round, rate)),
    ...[250, 2_000, 1_000].map((rate, round) => sample("etcd3", round, rate)),
  ];
  // `calls` compares rates, whose ratios per round are 4, 1 and 9. `lone` compares p50 latencies. Columns: workload,
  // client, rate, p50, p99, client CPU, server CPU, errors, median ratio (range).
  const { calls, lone } = partsOf({ rounds: 3, seconds: 2 });
  expect(tableOf(calls, samples).split("\n").at(-1)).toBe(
    "| GET | etcd3 | 1,000 | 1.00 | 9.00 | 50.0 | 70.0 | 3 | 4.00 (1.00–9.00) |",
  );
  // Each sample's p50 is the inverse of its rate, so these ratios are 1/4, 1 and 1/9.
  expect(tableOf(lone, samples)).toContain("| 0.25 (0.11–1.00) |");
});

test("the client benchmark counts a missing key, a wrong value and a rejected call as failures", async () => {
  // valueOf(key) is the value expected for a key, so "b" has a wrong one.
  const values = new Map([["b", valueOf("a")]]);
  const failures: string[] = [];
  const session = verifyingSession(
    {
      get: (key) => Promise.resolve(values.get(key)),
      put: (key, value) =>
        key === "d" ? Promise.reject(new Error("full")) : Promise.resolve(values.set(key, value)),
      close: () => Promise.resolve(),
    },
    (why) => failures.push(why),
  );
  // send returns the reason for a failure, or undefined on success.
  expect(await session.send("put", "a")).toBeUndefined();
  expect(await session.send("get", "a")).toBeUndefined();
  expect(await session.send("get", "b")).toContain("instead of the stored value");
  expect(await session.send("get", "c")).toContain("returned null");
  expect(await session.send("put", "d")).toBe("Error: full");
  expect(failures).toHaveLength(3);
});

test("batchBodies makes three full batches of 64 from 200 keys, without repeating a key", () => {
  const batches = batchBodies("put", { prefix: "k", count: 200 }, 64).map(
    (body) => (JSON.parse(body) as { operations: { key: string }[] }).operations,
  );
  expect(batches.map(({ length }) => length)).toEqual([64, 64, 64]);
  expect(new Set(batches.flat().map(({ key }) => key)).size).toBe(192);
});

test("each benchmark round runs every workload on every system, and rotates which system goes first", () => {
  // Two rounds of workloads P and G on systems a and b.
  const order = [...interleaved(2, ["P", "G"], ["a", "b"])];
  expect(
    order.map(({ round, workload, contender }) => round + workload + contender).join(" "),
  ).toBe("0Pa 0Pb 0Ga 0Gb 1Pb 1Pa 1Gb 1Ga");
});

test("the comparison benchmark rejects --before (a baseline commit) unless it compares clients", () => {
  expect(() => parseOptions(["--before", "HEAD"])).toThrow("need --matrix clients");
});

test("the client benchmark accepts only the name of one of its parts for --part", () => {
  expect(() => parseOptions(["--matrix", "clients", "--part", "all"])).toThrow("--part must be");
  expect(parseOptions(["--matrix", "clients", "--part", "lone"])).toMatchObject({
    parts: ["lone"],
    seconds: 2,
  });
});
