import type { Site, SiteOptions } from "../../test/support/processes/sites.ts";
import { KV_ENV } from "../bulk/timed-kv.ts";
import { KV_FLAGS, quorateTarget } from "../contenders/quorate.ts";
import { openHttpSession } from "../load/http-session.ts";
import { CONNECTIONS } from "../load/load.ts";
import type { Session } from "../load/session.ts";
import { randomValue } from "../load/values.ts";
import { usageOf } from "../processes.ts";

export const MIRRORED = "mirrored";
export const UNMIRRORED = "unmirrored";
export const SITE: SiteOptions = { execArgv: KV_FLAGS, nodeEnv: () => KV_ENV };
/** Enough concurrent calls for the client to fill its batches. */
export const BATCHED_CALLS = 512;

export interface Settings {
  readonly mode: "lww" | "strong";
  readonly valueBytes: number;
  /** Of the part `latency`. */
  readonly rate: number;
  readonly rounds: number;
  /** Of the part `lag`. */
  readonly seconds: number;
  readonly isBatched: boolean;
  /** Of the part `copy`. */
  readonly keys: number;
}

/** One HTTP request per operation, spread over the site's nodes. */
export function singleSession({ cluster }: Site, bucket: string, valueBytes: number): Session {
  const [url = "", ...otherUrls] = cluster.urls;
  const target = quorateTarget(url, { quorum: "quorum", valueBytes }, bucket);
  return openHttpSession({ ...target, otherUrls }, CONNECTIONS);
}

/** The default client, which batches concurrent calls. */
export function batchedSession({ client }: Site, bucket: string, valueBytes: number): Session {
  return {
    send: (op, key) =>
      (op === "get"
        ? client.get(key, { bucket })
        : client.put(key, randomValue(valueBytes), { bucket })
      ).then(() => undefined, String),
    close: () => Promise.resolve(),
  };
}

export function pidsOf({ cluster }: Site): readonly number[] {
  return Object.values(cluster.nodes).map(({ pid }) => pid);
}

/** @returns a function that formats the CPU time that the site's nodes have used since this call */
export function cpuMeter(site: Site): () => string {
  const before = usageOf(pidsOf(site)).cpuSeconds;
  return () => `${(usageOf(pidsOf(site)).cpuSeconds - before).toFixed(1)} s`;
}
