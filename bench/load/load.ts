import type { KeyChoice, KeySet } from "./keys.ts";
import type { HttpTarget } from "./template.ts";

/** Connections of a closed loop, each with one request at a time. */
export const CONNECTIONS = 64;

/** The load to apply to a target. */
export interface Load {
  readonly target: HttpTarget;
  /** It must have been filled. */
  readonly keySet: KeySet;
  readonly keys: KeyChoice;
  /** 1: reads only, 0: writes only. */
  readonly getShare: number;
  readonly seconds: number;
  /** Of a closed loop; {@link CONNECTIONS} unless given. */
  readonly connections?: number;
}

export interface LoadResult {
  readonly driver: "wrk" | "autocannon" | "own closed loop" | "own open loop";
  readonly requests: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  /** The slowest request, where it was measured. */
  readonly maxMs?: number;
  /** Error responses, and requests without a response. */
  readonly errors: number;
  /** CPU time of the process that made the load, where it was measured. */
  readonly clientCpuSeconds?: number;
}
