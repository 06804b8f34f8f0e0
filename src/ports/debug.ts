import type { JobStatus } from "./jobs.ts";

// What the routes under `/v1/debug` and the commands `kv debug` and `kv top` agree on.

export const PROFILE_KINDS = ["cpu", "heap"] as const;
export type ProfileKind = (typeof PROFILE_KINDS)[number];

/** The longest profile or activity measurement. */
export const DEBUG_SECONDS_MAX = 600;
export const PROFILE_SECONDS = 30;
export const ACTIVITY_SECONDS = 2;

/** @returns undefined unless the text is a number from 0.001 to {@link DEBUG_SECONDS_MAX} */
export function debugSecondsOf(text: string): number | undefined {
  const seconds = /^\d+(\.\d{1,3})?$/.test(text) ? Number(text) : 0;
  return seconds > 0 && seconds <= DEBUG_SECONDS_MAX ? seconds : undefined;
}

export interface RequestTally {
  /** A latency histogram: one count per upper bound, and a last one for slower requests. */
  readonly reads: readonly number[];
  readonly writes: readonly number[];
  /** Requests that failed because of a node or the cluster, excluding client errors. */
  readonly failed: number;
}

/** A node's client traffic in the last five minutes, for `GET /v1/nodes`. */
export interface Traffic {
  readonly intervalMs: number;
  /** When the newest sample ended, in milliseconds since 1970. */
  readonly endedAtMs: number;
  /** The upper bounds of the histograms. */
  readonly boundsMs: readonly number[];
  /** One for each interval, the oldest first. */
  readonly samples: readonly RequestTally[];
}

/** A frequently requested key: as text if it is valid UTF-8, else as base64url. The counts are lower limits. */
export type HotKey = ({ readonly key: string } | { readonly key64: string }) & {
  readonly bucket: string;
  readonly reads: number;
  readonly writes: number;
};

/** What one node did during a measurement, from `GET /v1/debug/activity`. */
export interface Activity {
  readonly node: string;
  readonly intervalMs: number;
  /** The upper bounds of all histograms. */
  readonly boundsMs: readonly number[];
  /** The CPU time of all threads. */
  readonly cpuMs: number;
  readonly residentBytes: number;
  /** The client requests that the node coordinated. */
  readonly requests: RequestTally;
  /** The requests that the node sent to each member, and that member's state as the node sees it. */
  readonly replicas: readonly (RequestTally & { readonly node: string; readonly state: string })[];
  readonly hotKeys: readonly HotKey[];
  readonly hotPartitionKeys: readonly HotKey[];
}

/** A node's configuration and recent past, from `GET /v1/debug/state`. It has no secrets, keys or values. */
export interface DebugState {
  readonly node: string;
  readonly runtime: object;
  readonly options: object;
  /** Recent log lines, the oldest first. */
  readonly events: readonly object[];
  /** The node's clock, in Unix milliseconds. */
  readonly nowMs: number;
  /** Those of the main process, by name. */
  readonly jobs: readonly JobStatus[];
}
