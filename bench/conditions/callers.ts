import { randomBytes } from "node:crypto";
import { Agent as HttpAgent, request, type AgentOptions } from "node:http";
import { Agent as HttpsAgent } from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { createSecureContext } from "node:tls";

const KEYS = 100_000;
const VALUE_BYTES = 100;
const TIMEOUT_MS = 20_000;
const TICK_MS = 2;

/** Callers on Node.js's own HTTP client, which opens a connection for each call that finds none free. None retries. */
export type Callers = Arrivals & {
  /** Default: PUT. */
  readonly method?: "GET";
  readonly bucket?: "strong";
  readonly query?: string;
  /** All calls are for one key. */
  readonly isHot?: boolean;
  readonly keepAlive?: false;
};

type Arrivals =
  /** Calls that do not wait for each other. */
  | { readonly perSecond: number }
  /** Each waits for its response. They start evenly over `rampSeconds`. */
  | { readonly waiting: number; readonly rampSeconds?: number }
  /** So many calls at once, a second after the load has begun. */
  | { readonly burst: number };

export interface Target {
  readonly urls: readonly string[];
  /** PEM. */
  readonly ca: string | undefined;
}

export interface Tally {
  /** Of the successful calls. */
  readonly latenciesMs: number[];
  /** By HTTP status or error code. */
  readonly failures: Map<string, number>;
}

export function newTally(): Tally {
  return { latenciesMs: [], failures: new Map() };
}

export function countFailure({ failures }: Tally, kind: string): void {
  failures.set(kind, (failures.get(kind) ?? 0) + 1);
}

/** Makes calls for `seconds`, and resolves when all have ended. */
export async function runCallers(
  callers: Callers,
  { seconds, tally, target }: { seconds: number; tally: Tally; target: Target },
): Promise<void> {
  const agent = agentFor(target, {
    keepAlive: callers.keepAlive ?? true,
    maxFreeSockets: Infinity,
  });
  const urls = target.urls.map((url) => new URL(url));
  const call = async (nth: number): Promise<void> => {
    const sentAt = performance.now();
    const failure = await send(callers, urls[nth % urls.length] as URL, agent);
    if (failure === undefined) tally.latenciesMs.push(performance.now() - sentAt);
    else countFailure(tally, failure);
  };
  await Promise.all(await startCalls(callers, seconds, call));
  agent.destroy();
}

async function startCalls(
  arrivals: Arrivals,
  seconds: number,
  call: (nth: number) => Promise<void>,
): Promise<readonly Promise<void>[]> {
  const began = performance.now();
  const elapsed = (): number => (performance.now() - began) / 1_000;
  if ("burst" in arrivals) {
    await sleep(1_000);
    return Array.from({ length: arrivals.burst }, (_, nth) => call(nth));
  }
  if ("waiting" in arrivals) {
    const { rampSeconds = 0, waiting } = arrivals;
    return Array.from({ length: waiting }, async (_, nth) => {
      await sleep((1_000 * rampSeconds * nth) / waiting);
      while (elapsed() < seconds) await call(nth);
    });
  }
  const calls: Promise<void>[] = [];
  while (elapsed() < seconds) {
    for (const due = elapsed() * arrivals.perSecond; calls.length < due;)
      calls.push(call(calls.length));
    await sleep(TICK_MS);
  }
  return calls;
}

function agentFor({ ca, urls }: Target, options: AgentOptions): HttpAgent {
  if (urls[0]?.startsWith("https:") !== true) return new HttpAgent(options);
  // Every connection makes a full handshake, as those of separate processes do.
  return new HttpsAgent({
    ...options,
    maxCachedSessions: 0,
    secureContext: createSecureContext({ ca }),
  });
}

/** @returns undefined for a success */
function send(
  { bucket, isHot, method, query = "" }: Callers,
  { hostname, port, protocol }: URL,
  agent: HttpAgent,
): Promise<string | undefined> {
  const key = isHot === true ? "hot" : `key${Math.floor(Math.random() * KEYS)}`;
  const path = `/v1/kv/${bucket ?? "default"}/${key}${query}`;
  return new Promise((resolve) => {
    const end = (failure: string | undefined): void => {
      clearTimeout(timer);
      resolve(failure);
    };
    const sent = request(
      { agent, hostname, method: method ?? "PUT", path, port, protocol },
      (response) => {
        const { statusCode = 0 } = response;
        const failure =
          statusCode < 300 || (statusCode === 404 && method === "GET")
            ? undefined
            : String(statusCode);
        response
          .resume()
          .on("end", () => end(failure))
          .on("error", () => end("connection"));
      },
    );
    const timer = setTimeout(() => {
      resolve("timeout");
      sent.destroy();
    }, TIMEOUT_MS);
    sent
      .on("error", () => end("connection"))
      .end(method === "GET" ? undefined : randomBytes(VALUE_BYTES));
  });
}
