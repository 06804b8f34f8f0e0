import {
  createHistogram,
  monitorEventLoopDelay,
  performance,
  type RecordableHistogram,
} from "node:perf_hooks";
import { randomKeyIndexes, keyName, newKeys, type KeyChoice, type KeySet } from "./keys.ts";
import { CONNECTIONS, type Load, type LoadResult } from "./load.ts";
import { openHttpSession } from "./http-session.ts";
import type { Session } from "./session.ts";
import type { HttpTarget } from "./template.ts";

/** An open loop gives up on a target that is this many requests behind. */
const BEHIND_MAX = 10_000;
export const OPEN_CONNECTIONS = 256;
/** On a busy disk a write may miss its deadline while a set is filled, so it is retried. */
const FILL_TRIES_MAX = 8;
const FILL_PAUSE_MS = 250;

interface SessionLoad extends Omit<Load, "target"> {
  /** Ends the load before its `seconds` are over. Receives the number of requests so far. */
  readonly until?: (requests: number) => boolean;
}

export interface OpenLoadResult extends LoadResult {
  readonly offeredPerSecond: number;
  /** Requests that were not sent, because `BEHIND_MAX` others had no response yet. They count among the errors. */
  readonly dropped: number;
  /** The 99th percentile of the delay that the driver's own event loop added. */
  readonly driverP99Ms: number;
}

/** Stores every key of the set once. */
export async function fill(target: HttpTarget, keySet: KeySet): Promise<void> {
  const session = openHttpSession(target, CONNECTIONS);
  try {
    await fillOver(session, keySet);
  } finally {
    await session.close();
  }
}

export async function fillOver(session: Session, keySet: KeySet): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < keySet.count) {
      const key = keyName(keySet, next);
      next += 1;
      await putWithRetries(session, key);
    }
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, worker));
}

export async function putWithRetries(session: Session, key: string): Promise<void> {
  for (let tries = 1; ; tries += 1) {
    const failure = await session.send("put", key);
    if (failure === undefined) return;
    if (tries === FILL_TRIES_MAX) throw new Error(`${key} could not be stored: ${failure}`);
    await new Promise((resolve) => setTimeout(resolve, FILL_PAUSE_MS * tries));
  }
}

/** Runs {@link saturate} over new connections. */
export async function closedLoop(load: Load): Promise<LoadResult> {
  const session = openHttpSession(load.target, load.connections ?? CONNECTIONS);
  try {
    return await saturate(session, load);
  } finally {
    await session.close();
  }
}

/** Each connection sends its next request as soon as it has a response, as wrk does. */
export async function saturate(session: Session, load: SessionLoad): Promise<LoadResult> {
  const { connections = CONNECTIONS } = load;
  const { histogram, one } = sender(load);
  let requests = 0;
  let errors = 0;
  const cpuBefore = process.cpuUsage();
  const began = performance.now();
  const end = began + load.seconds * 1_000;
  const worker = async (): Promise<void> => {
    for (let now = began; now < end && !load.until?.(requests); now = performance.now()) {
      requests += 1;
      if (!(await one(session, now))) errors += 1;
    }
  };
  await Promise.all(Array.from({ length: connections }, worker));
  const seconds = (performance.now() - began) / 1_000;
  const { user, system } = process.cpuUsage(cpuBefore);
  return {
    driver: "own closed loop",
    ...resultOf(histogram, { requests, seconds, errors }),
    clientCpuSeconds: (user + system) / 1e6,
  };
}

/**
 * Requests are due at fixed times, whether or not earlier ones have completed. Latency is measured
 * from the due time, not the send time, so a server that stalls for a second is charged for every
 * request that a user would have sent meanwhile (no coordinated omission).
 */
export async function offer(
  session: Session,
  load: SessionLoad,
  offeredPerSecond: number,
): Promise<OpenLoadResult> {
  const { histogram, one } = sender(load);
  const delay = monitorEventLoopDelay({ resolution: 1 });
  delay.enable();
  let requests = 0;
  const requestsMax = Math.floor(offeredPerSecond * load.seconds);
  let errors = 0;
  let dropped = 0;
  const under = new Set<Promise<void>>();
  const began = performance.now();
  while (requests < requestsMax && !load.until?.(requests)) {
    const due = began + (requests * 1_000) / offeredPerSecond;
    if (due > performance.now()) {
      await new Promise((resolve) => setTimeout(resolve, 1));
      continue;
    }
    requests += 1;
    if (under.size >= BEHIND_MAX) {
      dropped += 1;
      continue;
    }
    const sent: Promise<void> = one(session, due).then((ok) => {
      if (!ok) errors += 1;
      under.delete(sent);
    });
    under.add(sent);
  }
  await Promise.all(under);
  const seconds = (performance.now() - began) / 1_000;
  delay.disable();
  return {
    driver: "own open loop",
    ...resultOf(histogram, { requests: requests - dropped, seconds, errors: errors + dropped }),
    offeredPerSecond,
    dropped,
    driverP99Ms: delay.percentile(99) / 1e6,
  };
}

interface Sender {
  readonly histogram: RecordableHistogram;
  /** Sends one request of the load and counts its latency from `from` on. */
  readonly one: (session: Session, from: number) => Promise<boolean>;
}

function sender({ keys, keySet, getShare }: Omit<Load, "target">): Sender {
  const nextKey = keySource(keys, keySet);
  const histogram = createHistogram();
  return {
    histogram,
    async one(session, from) {
      const op = Math.random() < getShare ? "get" : "put";
      const failure = await session.send(op, nextKey());
      histogram.record(Math.max(1, Math.round((performance.now() - from) * 1_000)));
      return failure === undefined;
    },
  };
}

function keySource(keys: KeyChoice, keySet: KeySet): () => string {
  if (keys === "new") return newKeys();
  const draws = randomKeyIndexes(keys, keySet);
  let turn = 0;
  return () => {
    turn += 1;
    const at = keys === "apart" ? turn % draws.length : Math.floor(Math.random() * draws.length);
    return keyName(keySet, draws[at] ?? 0);
  };
}

export function resultOf(
  histogram: RecordableHistogram,
  { requests, seconds, errors }: { requests: number; seconds: number; errors: number },
): Omit<LoadResult, "driver"> {
  const ms = (percent: number): number => histogram.percentile(percent) / 1_000;
  return {
    requests,
    perSecond: requests / seconds,
    p50Ms: ms(50),
    p99Ms: ms(99),
    p999Ms: ms(99.9),
    maxMs: histogram.max / 1_000,
    errors,
  };
}
