// `npm run bench -- release`, without servers. A contender is one of the systems being compared.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { valueOf, verifyingSession } from "../../../bench/clients/store.ts";
import { newKeys } from "../../../bench/load/keys.ts";
import { verdictOf } from "../../../bench/load/tls-session.ts";
import { parseOptions } from "../../../bench/release/options.ts";
import { chartOf, withBlocks } from "../../../bench/release/page.ts";
import { NAMES, type Results } from "../../../bench/release/results.ts";
import {
  disturbanceOf,
  interleaved,
  measure,
  PUT,
  warmUp,
  type Sample,
} from "../../../bench/release/rounds.ts";
import { blocksOf, warningsOf } from "../../../bench/release/tables.ts";
import { MACHINE } from "./support.ts";

const LOAD = { driver: "wrk", requests: 1_000, p50Ms: 1, p99Ms: 9, p999Ms: 9, errors: 0 } as const;

/** One sample for each rate, in consecutive rounds. */
function rounds(contender: string, rates: readonly number[], rest: Partial<Sample> = {}): Sample[] {
  const common = {
    ...LOAD,
    contender,
    mix: "PUT",
    serverMicros: 70,
    residentMiB: 100,
    foreignShare: 0,
    ...rest,
  };
  return rates.map((perSecond, round) => ({ ...common, perSecond, round }));
}

function resultsOf(samples: readonly Sample[]): Results {
  return {
    machine: MACHINE,
    options: parseOptions([]),
    versions: [],
    series: { tlsProxied: samples, tlsSingle: samples, tlsBatched: samples },
  };
}

test("a ratio divides the two medians beside it, and has the range of the rounds' ratios (4, 1 and 9)", () => {
  const samples = [
    ...rounds(NAMES.strong, [1_000, 2_000, 9_000]),
    ...rounds(NAMES.grpc, [250, 2_000, 1_000]),
    ...rounds(NAMES.lww, [500, 4_000, 2_000], { serverMicros: 30 }),
  ];
  expect(blocksOf(resultsOf(samples))["tls-batched"]?.replaceAll(/ +/g, " ")).toContain(
    "| uniform writes | 1,000 | 2,000 | 2.00 (1.00–9.00) | 2,000 | 2.00 (2.00–2.00) | 70 / 70 / 30 |",
  );
});

test("the table through nginx comes first, and the batched one has YCSB B and etcd3", () => {
  const samples = [NAMES.grpc, NAMES.etcd3].flatMap((name, at) =>
    ["PUT", "YCSB B"].flatMap((mix) => rounds(name, [900 - 800 * at], { mix })),
  );
  const blocks = blocksOf(resultsOf(samples));
  expect(Object.keys(blocks).slice(0, 2)).toEqual(["run", "tls-proxied"]);
  expect(blocks["tls-batched"]?.replaceAll(/ +/g, " ")).toMatch(
    /^\| calls\/s \| etcd, gRPC \| etcd, `etcd3` \|.*\| YCSB B \| 900 \| 100 \|/s,
  );
});

test("a warm-up of 2,500 writes takes three turns of 1,000, and fails if a turn completes none", async () => {
  const turns = [1_000, 1_000, 1_000, 0];
  const drive = () => Promise.resolve({ ...LOAD, perSecond: 1, requests: turns.shift() ?? 1 });
  const run = () => warmUp([{ name: "a", pids: [], drive }], { writes: 2_500, connections: 1 });
  await run();
  expect(turns).toEqual([0]);
  await expect(run()).rejects.toThrow("a, warm-up: 0 calls");
});

test.each([
  ["204 No Content\r\n", "pending"],
  ["204 No Content\r\n\r\n", "ok"],
  ["200 OK\r\nContent-Length: 2\r\n\r\na", "pending"],
  ["200 OK\r\nContent-Length: 2\r\n\r\nab", "ok"],
  ["200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "failed"],
  ["401 Unauthorized\r\nContent-Length: 0\r\n\r\n", "failed"],
])("a TLS session judges the response %j as %s", (response, verdict) => {
  expect(verdictOf(`HTTP/1.1 ${response}`)).toBe(verdict);
});

test("new keys repeat neither within a turn nor between turns", () => {
  const keys = [newKeys(), newKeys()].flatMap((next) => Array.from({ length: 1_000 }, next));
  expect(new Set(keys).size).toBe(2_000);
});

test("a run is disturbed by two slow rounds of five, but not by one", () => {
  expect(disturbanceOf(rounds("a", [100, 50, 100, 110, 95]))).toBeUndefined();
  expect(disturbanceOf(rounds("a", [100, 50, 100, 70, 100]))).toContain("2 of 5 rounds");
});

test("the page says when other programs took a fifth of the cores, although the rates were steady", () => {
  const results = resultsOf(rounds(NAMES.lww, [100, 100, 100], { foreignShare: 0.2 }));
  expect(blocksOf(results)["run"]).toContain("other work took 20 % of the cores");
  expect(blocksOf(resultsOf(rounds(NAMES.lww, [100, 100, 100])))["run"]).toContain("undisturbed");
});

test("a gRPC generator that needs 0.9 cores is reported as etcd's possible limit", () => {
  const samples = rounds(NAMES.grpc, [1_000], { clientCpuSeconds: 0.9 });
  expect(warningsOf(resultsOf(samples))).toEqual(["The gRPC generator may have limited etcd."]);
});

test("a failed call ends the run", async () => {
  const drive = () => Promise.resolve({ ...LOAD, perSecond: 1, errors: 2 });
  const schedule = { mixes: [PUT], rounds: 1, seconds: 0, connections: 1 };
  await expect(measure([{ name: "a", pids: [], drive }], schedule)).rejects.toThrow(
    "a, PUT: 2 calls failed",
  );
});

test("the performance page has a marker for every block, and writing replaces what was there", () => {
  const page = readFileSync("docs/reference/performance.md", "utf8");
  const blocks = blocksOf(resultsOf(rounds(NAMES.lww, [12_345])));
  const earlier = withBlocks(page, blocksOf(resultsOf(rounds(NAMES.lww, [1]))));
  expect(withBlocks(earlier, blocks)).toBe(withBlocks(page, blocks));
  expect(withBlocks(page, blocks)).toContain("| 12,300 ");
  expect(() => withBlocks("# Performance", blocks)).toThrow("has no marker");
});

test("the chart labels a bar with the median", () => {
  const samples = Object.values(NAMES).flatMap((name) =>
    ["PUT", "GET", "YCSB A", "YCSB B"].flatMap((mix) => rounds(name, [900, 1_000, 1_200], { mix })),
  );
  expect(chartOf(resultsOf(samples)).match(/>1,000</g)).toHaveLength(24);
});

test("--part rejects an unknown name, and --write a partial run", () => {
  expect(() => parseOptions(["--part", "all"])).toThrow("not 'all'");
  expect(() => parseOptions(["--part", "etcd", "--write"])).toThrow("one whole run");
  expect(parseOptions(["--write"]).write).toBe(true);
});

test("each round runs every mix on every contender, and rotates which goes first", () => {
  const order = [...interleaved(2, ["P", "G"], ["a", "b"])];
  expect(order.map(({ round, mix, contender }) => round + mix + contender).join(" ")).toBe(
    "0Pa 0Pb 0Ga 0Gb 1Pb 1Pa 1Gb 1Ga",
  );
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
