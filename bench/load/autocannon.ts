import autocannon from "autocannon";
import { randomKeyIndexes, keyName } from "./keys.ts";
import { CONNECTIONS, type Load, type LoadResult } from "./load.ts";
import { bodyOf, KEY_MARK, type HttpTarget, type Op } from "./template.ts";

/** The same closed loop for machines without wrk. This driver is JavaScript, so it may itself be the limit. */
export async function driveWithAutocannon(load: Load, target: HttpTarget): Promise<LoadResult> {
  const draws = randomKeyIndexes(load.keys, load.keySet);
  const randomKey = (): string => {
    const index = draws[Math.floor(Math.random() * draws.length)] ?? 0;
    return keyName(load.keySet, index);
  };
  const setupRequest = (request: autocannon.Request): autocannon.Request => {
    const op: Op = Math.random() < load.getShare ? "get" : "put";
    const { method, path, headers } = target[op];
    const key = randomKey();
    return {
      ...request,
      method,
      path: path.replace(KEY_MARK, key),
      headers: { ...headers },
      body: bodyOf(target[op], key) ?? "",
    };
  };
  const result = await autocannon({
    url: target.url,
    connections: load.connections ?? CONNECTIONS,
    duration: load.seconds,
    requests: [{ setupRequest }],
  });
  const { latency, requests, non2xx, errors } = result;
  return {
    driver: "autocannon",
    requests: requests.total,
    perSecond: requests.total / result.duration,
    p50Ms: latency.p50,
    p99Ms: latency.p99,
    p999Ms: latency.p99_9,
    errors: non2xx + errors,
  };
}
