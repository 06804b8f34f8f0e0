import { spawn, spawnSync } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { exitedChildrenCpuSeconds } from "../processes.ts";
import { drawnKeys, keyName } from "./keys.ts";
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
  `  local others = otherErrors and otherErrors() or 0`,
  `  io.write(string.format("RESULT %d %d %d %d %d %d\\n", summary.requests, summary.duration,`,
  `    latency:percentile(50), latency:percentile(99), latency:percentile(99.9),`,
  `    e.connect + e.read + e.write + e.status + e.timeout + others))`,
  `end`,
  ``,
];

export function hasWrk(): boolean {
  return spawnSync("wrk", ["-v"]).error === undefined;
}

/** One thread per server. More would take CPU from the servers, which run on the same machine. */
export function driveWithWrk(load: Load, target: HttpTarget): Promise<LoadResult> {
  const { connections = CONNECTIONS, seconds } = load;
  const { otherUrls = [], url } = target;
  const threads = 1 + otherUrls.length;
  return runScript(wrkScript(load, target), { url, threads, connections, seconds });
}

/** A closed loop of PUTs, each with the causal context that the last response about its key carried, if any. */
export function driveWithContexts(
  put: { readonly url: string; readonly bucket: string; readonly valueBytes: number },
  seconds: number,
): Promise<LoadResult> {
  // A thread with one connection knows which request a response is to.
  const threads = CONNECTIONS;
  const { url } = put;
  return runScript(contextScript(put), { url, threads, connections: threads, seconds });
}

/**
 * A closed loop of `POST /v1/batch` that sends the bodies in turn. The result counts operations, not requests. A batch
 * in which any operation fails counts as `size` errors.
 */
export async function driveWithBatches(
  batches: { readonly url: string; readonly bodies: readonly string[]; readonly size: number },
  { connections = CONNECTIONS, seconds }: Pick<Load, "connections" | "seconds">,
): Promise<LoadResult> {
  const { url, bodies, size } = batches;
  const script = [
    `local bodies, requests, turn = {${bodies.map(luaText).join(",")}}, {}, 0`,
    `failed = 0`,
    `function setup(thread) otherErrors = function() return thread:get("failed") end end`,
    `function init()`,
    `  local headers = {["Content-Type"] = "application/json", Host = wrk.headers.Host}`,
    `  for i, body in ipairs(bodies) do requests[i] = wrk.format("POST", "/v1/batch", headers, body) end`,
    `end`,
    `request = function() turn = turn % #requests + 1; return requests[turn] end`,
    `response = function(status, headers, body)`,
    `  local succeeded, at = 0, body:find('"status":2', 1, true)`,
    `  while at do succeeded, at = succeeded + 1, body:find('"status":2', at + 1, true) end`,
    `  if status < 400 and succeeded ~= ${size} then failed = failed + 1 end`,
    `end`,
    ...PRINTS_RESULT,
  ].join("\n");
  const result = await runScript(script, { url, threads: 1, connections, seconds });
  const { requests, perSecond, errors } = result;
  return {
    ...result,
    requests: requests * size,
    perSecond: perSecond * size,
    errors: errors * size,
  };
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
    const args = [`-t${threads}`, `-c${connections}`, `-d${seconds}`, "-s", script, url];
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
  const names = Array.from(drawnKeys(keys, keySet), (index) =>
    target.encodeKey(keyName(keySet, index)),
  );
  const host = new URL(target.url).host;
  const around = (op: "get" | "put"): string =>
    rawAround(target[op], host, names[0]?.length ?? 0)
      .map(luaText)
      .join(", ");
  return [
    ...eachItsOwn([target.url, ...(target.otherUrls ?? [])]),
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

/** The first thread targets the first server, and so on. */
function eachItsOwn(urls: readonly string[]): readonly string[] {
  if (urls.length === 1) return [];
  const addresses = urls.map((url) => {
    const { hostname, port } = new URL(url);
    return `{${luaText(hostname)}, ${luaText(port)}}`;
  });
  return [
    `local servers, threads = {${addresses.join(", ")}}, 0`,
    `function setup(thread)`,
    `  threads = threads + 1`,
    `  thread.addr = wrk.lookup(servers[threads][1], servers[threads][2])[1]`,
    `end`,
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
