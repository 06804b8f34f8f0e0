import { spawn, spawnSync } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { exitedChildrenCpuSeconds } from "../processes.ts";
import { randomKeyIndexes, keyName } from "./keys.ts";
import { CONNECTIONS, type Load, type LoadResult } from "./load.ts";
import { rawAround, type HttpTarget } from "./template.ts";
import { randomText } from "./values.ts";

/** About 10,000 keys over all connections. */
const KEYS_OF_A_CONNECTION = 156;
/** Enough that the values in one LevelDB block rarely overlap. Every thread parses its own copy of the pool. */
const VALUE_OFFSETS = 2 ** 18;

const PRINTS_RESULT = [
  `done = function(summary, latency)`,
  `  local e = summary.errors`,
  `  io.write(string.format("RESULT %d %d %d %d %d %d\\n", summary.requests, summary.duration,`,
  `    latency:percentile(50), latency:percentile(99), latency:percentile(99.9),`,
  `    e.connect + e.read + e.write + e.status + e.timeout))`,
  `end`,
  ``,
];

export function hasWrk(): boolean {
  return spawnSync("wrk", ["-v"]).error === undefined;
}

/** One thread. More would take CPU from the servers, which run on the same machine. */
export function driveWithWrk(load: Load, target: HttpTarget): Promise<LoadResult> {
  const { connections = CONNECTIONS, seconds } = load;
  return runScript(wrkScript(load, target), { url: target.url, threads: 1, connections, seconds });
}

/** A closed loop of PUTs, each with the causal context that the last response about its key carried, if any. */
export async function driveWithContexts(
  put: { readonly url: string; readonly bucket: string; readonly valueBytes: number },
  seconds: number,
): Promise<LoadResult> {
  // A thread with one connection knows which request a response is to.
  const threads = CONNECTIONS;
  const { url } = put;
  const began = performance.now();
  const result = await runScript(contextScript(put), {
    url,
    threads,
    connections: threads,
    seconds,
  });
  // wrk starts its clock after its last thread, when the first ones have long been sending.
  return { ...result, perSecond: (result.requests * 1_000) / (performance.now() - began) };
}

async function runScript(
  text: string,
  opts: { url: string; threads: number; connections: number; seconds: number },
): Promise<LoadResult> {
  const { url, threads, connections, seconds } = opts;
  const directory = await mkdtemp(join(tmpdir(), "quorate-wrk-"));
  try {
    const script = join(directory, "load.lua");
    await writeFile(script, text);
    // By default, wrk counts a response after 2 s as an error and leaves it out of the latencies.
    const args = [`-t${threads}`, `-c${connections}`, `-d${seconds}`, "-T30", "-s", script, url];
    const cpuBefore = exitedChildrenCpuSeconds();
    const result = parseWrk(await run("wrk", args));
    return { ...result, clientCpuSeconds: exitedChildrenCpuSeconds() - cpuBefore };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Requests are assembled from prepared strings, so that the script costs the same for each
 * contender.
 */
export function wrkScript({ keys, keySet, getShare }: Load, target: HttpTarget): string {
  const names = Array.from(randomKeyIndexes(keys, keySet), (index) => keyName(keySet, index));
  const host = new URL(target.url).host;
  const around = (op: "get" | "put"): string =>
    rawAround(target[op], host, names[0]?.length ?? 0)
      .map(luaText)
      .join(", ");
  return [
    `local keys = {${names.map(luaText).join(",")}}`,
    `local getBefore, getAfter = ${around("get")}`,
    `local putBefore, putBetween, putAfter = ${around("put")}`,
    ...valueFunction(target.put.valueChars ?? 0),
    `request = function()`,
    `  local key = keys[math.random(#keys)]`,
    `  if math.random() < ${getShare} then return getBefore .. key .. getAfter end`,
    `  return putBefore .. key .. putBetween .. value() .. putAfter`,
    `end`,
    ...PRINTS_RESULT,
  ].join("\n");
}

/** Defines `value()`, the Lua counterpart of {@link randomText}. */
function valueFunction(chars: number): readonly string[] {
  return [
    `local pool = "${randomText(VALUE_OFFSETS + chars)}"`,
    `local function value() local at = math.random(${VALUE_OFFSETS}); return pool:sub(at, at + ${chars} - 1) end`,
  ];
}

/** Every connection has keys of its own, so that each context is the newest one of its key. */
function contextScript(put: { url: string; bucket: string; valueBytes: number }): string {
  const head = [`Host: ${new URL(put.url).host}`, `Content-Length: ${put.valueBytes}`, ""];
  return [
    `local threads = 0`,
    `function setup(thread) threads = threads + 1; thread:set("id", threads) end`,
    `local contexts, key = {}, nil`,
    `local head = ${luaText(head.join("\r\n"))}`,
    ...valueFunction(put.valueBytes),
    `request = function()`,
    `  key = id .. "-" .. math.random(${KEYS_OF_A_CONNECTION})`,
    `  local context = contexts[key] and "KV-Context: " .. contexts[key] .. "\\r\\n" or ""`,
    `  return "PUT /v1/kv/${put.bucket}/" .. key .. " HTTP/1.1\\r\\n" .. head .. context .. "\\r\\n" .. value()`,
    `end`,
    `response = function(status, headers) contexts[key] = headers["KV-Context"] end`,
    ...PRINTS_RESULT,
  ].join("\n");
}

/** Reads the line that the script prints. wrk gives times in microseconds. */
export function parseWrk(output: string): LoadResult {
  const fields = /^RESULT ([\d ]+)$/m.exec(output)?.[1]?.split(" ").map(Number);
  const [requests, micros, p50, p99, p999, errors] = fields ?? [];
  if (requests === undefined || micros === undefined || errors === undefined) {
    throw new Error(`wrk gave no result: ${output}`);
  }
  const ms = (us = Number.NaN): number => us / 1_000;
  return {
    driver: "wrk",
    requests,
    perSecond: requests / (micros / 1e6),
    p50Ms: ms(p50),
    p99Ms: ms(p99),
    p999Ms: ms(p999),
    errors,
  };
}

function luaText(text: string): string {
  const escaped = text.replace(
    /[^ -~]|["\\]/g,
    (character) => `\\${String(character.charCodeAt(0)).padStart(3, "0")}`,
  );
  return `"${escaped}"`;
}

function run(command: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { stdio: ["ignore", "pipe", "inherit"] });
    let output = "";
    child.stdout.on("data", (chunk: Buffer) => (output += String(chunk)));
    child.on("error", reject);
    child.on("close", (code) =>
      code === 0 ? resolve(output) : reject(new Error(`${command} exited with ${code}: ${output}`)),
    );
  });
}
