import http from "node:http";
import https from "node:https";
import { parseEndpoints } from "../../client/endpoints/parse-endpoint.ts";
import type { ClientCredentials } from "../../client/options.ts";
import { BATCH_ITEMS_MAX } from "../../core/limits/batch-limits.ts";

const TICK_MS = 20;
/** Batches per tick. The rate rises until the first refusal, so that it exceeds the capacity of any machine. */
const RATE = { first: 2, growth: 1.02, max: 40 };
/** Well within the usual limit of 1,024 open files. */
const IN_FLIGHT_MAX = 600;
const KEYS = 65_536;
const TIMEOUT_MS = 2_000;

/** Ends a flood. @returns its result in words */
export type StopFlood = () => string;

/**
 * Writes keys that no workload uses, without waiting for responses. Batches cost the nodes far more than the sender.
 * It does not use `KvClient`, which would back off.
 */
export function startFlood(
  urls: readonly string[],
  bucket: string,
  { token, ...tls }: ClientCredentials = {},
): StopFlood {
  const targets = parseEndpoints(urls).map((url) => {
    const { Agent, request } = url.startsWith("https:") ? https : http;
    const agent = new Agent({ ...tls, keepAlive: true });
    return { agent, request, url: new URL(`/v1/batch?timeout=${TIMEOUT_MS}`, url) };
  });
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  let [rate, sent, ended, refused] = [RATE.first, 0, 0, 0];
  const send = (): void => {
    const target = targets[sent++ % targets.length];
    const operations = Array.from({ length: BATCH_ITEMS_MAX }, (_, at) => {
      return {
        op: "put",
        bucket,
        key: `flood-${(sent * BATCH_ITEMS_MAX + at) % KEYS}`,
        value: "x",
      };
    });
    target
      ?.request(target.url, { method: "POST", agent: target.agent, headers })
      .on("response", (response) => (refused += response.resume().statusCode === 429 ? 1 : 0))
      // Another fault may have killed the node.
      .on("error", () => {})
      .on("close", () => (ended += 1))
      .end(JSON.stringify({ operations }));
  };
  const ticker = setInterval(() => {
    if (refused === 0) rate = Math.min(RATE.max, rate * RATE.growth);
    for (let left = Math.min(rate, IN_FLIGHT_MAX - sent + ended); left >= 1; left--) send();
  }, TICK_MS).unref();
  return () => {
    clearInterval(ticker);
    for (const { agent } of targets) agent.destroy();
    return `overload: ${refused} of ${sent} batches were refused`;
  };
}
