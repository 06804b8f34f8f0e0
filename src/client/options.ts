import { checkNames, shown } from "./arguments.ts";
import { onAbort } from "./shared-signal.ts";

/** What a user may set; every bound has a name and a default. */
export interface ClientOptions {
  /** `http://host:port` or `https://host:port` of nodes or of a proxy in front of them; `host:port` means http. */
  readonly endpoints: readonly string[];
  /** Certificates (PEM) of the authorities that are trusted behind `https://`. Default: those that Node.js trusts. */
  readonly ca?: string | undefined;
  /** The client's own certificate (PEM), for endpoints that ask for one, and its private key. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** Identifies the user to nodes that have a list of users. */
  readonly token?: string | undefined;
  /** Longest time of one call, all attempts and pauses together. Default 5,000. */
  readonly timeoutMs?: number;
  /**
   * Longest wait for one attempt, so that a hung node leaves time for another. Default: half of the time that the call
   * has left, at least 1,000, and all of it for the last endpoint. The node is asked to answer a little earlier.
   */
  readonly attemptTimeoutMs?: number;
  /**
   * Attempts of one call; moving on from an endpoint that cannot be reached does not count. Watches have no such bound.
   * Default 4.
   */
  readonly attemptsMax?: number;
  /** Upper bound of the first pause between attempts. It doubles each time; pauses are random below it. Default 50. */
  readonly backoffMs?: number;
  /** The doubling ends at this bound. Default 1,000. */
  readonly backoffMaxMs?: number;
  /**
   * Retries that each call adds to the budget, so that retries stay below this share of all calls. Each second adds one
   * more. Watches retry without it. Default 0.1.
   */
  readonly retryRatio?: number;
  /** Retries that may be saved up, for the moment when a node dies during many calls. Default 100. */
  readonly retryBurst?: number;
  /** How long an endpoint that failed is asked last; up to ten times as long while it keeps failing. Default 1,000. */
  readonly endpointRestMs?: number;
  /** Calls that one endpoint works on at the same time, each on a connection; further ones wait. Default 64. */
  readonly connectionsMax?: number;
  /**
   * Bytes of requests over 64 KiB on their way to one endpoint, unless a single one is larger. Default 8 MiB. Smaller
   * ones do not count.
   */
  readonly bytesInFlightMax?: number;
  /**
   * Calls that wait in the client until an endpoint is free. Their time does not pass while they wait, unless no endpoint
   * answers anything for as long. One call more is refused with `overloaded`. Default 250,000, for which they take about 1 GB.
   */
  readonly waitingMax?: number;
  /** Watches of one endpoint, each on a connection beside the others. Default 1,000. */
  readonly watchesMax?: number;
  /** Longest body of an answer. Default 64 MiB. */
  readonly answerBytesMax?: number;
}

/** What a client takes: its endpoints may also be one text, with commas between them. */
export interface ClientSettings extends Omit<ClientOptions, "endpoints"> {
  readonly endpoints: string | readonly string[];
}

/** By which a client and its endpoints authenticate each other. */
export type ClientCredentials = Pick<ClientOptions, "ca" | "cert" | "key" | "token">;

type Unlimited = "endpoints" | "attemptTimeoutMs" | keyof ClientCredentials;
export type ClientLimits = Required<Omit<ClientOptions, Unlimited>> & {
  readonly attemptTimeoutMs: number | undefined;
};

const MiB = 1024 * 1024;

const LIMITS: Omit<ClientLimits, "attemptTimeoutMs"> = {
  timeoutMs: 5_000,
  attemptsMax: 4,
  backoffMs: 50,
  backoffMaxMs: 1_000,
  retryRatio: 0.1,
  retryBurst: 100,
  endpointRestMs: 1_000,
  connectionsMax: 64,
  bytesInFlightMax: 8 * MiB,
  waitingMax: 250_000,
  watchesMax: 1_000,
  answerBytesMax: 64 * MiB,
};
const NAMES = [
  "endpoints",
  "ca",
  "cert",
  "key",
  "token",
  "attemptTimeoutMs",
  ...Object.keys(LIMITS),
];

/** @throws TypeError for an unknown option, and for one that is no number */
export function limitsOf(options: ClientSettings): ClientLimits {
  checkNames(options, NAMES);
  const given: ReadonlyMap<string, unknown> = new Map(Object.entries(options));
  const limits = Object.entries({ ...LIMITS, attemptTimeoutMs: undefined }).map(([name, usual]) => {
    const value = given.get(name) ?? usual;
    // Settings often come from the environment.
    const number = typeof value === "string" && value.trim() !== "" ? Number(value) : value;
    if (number === usual || (typeof number === "number" && !Number.isNaN(number))) {
      return [name, number];
    }
    throw new TypeError(`the option ${name} takes a number, not ${shown(value)}`);
  });
  return Object.fromEntries(limits) as ClientLimits;
}

/** @throws TypeError unless they are text */
export function endpointsOf(options: ClientSettings | undefined): readonly string[] {
  const endpoints = options?.endpoints;
  const urls: unknown = typeof endpoints === "string" ? endpoints.split(",") : endpoints;
  if (!Array.isArray(urls)) {
    const example = 'new KvClient({ endpoints: "http://127.0.0.1:7080" })';
    const found = urls === undefined ? "" : `, not ${shown(urls)}`;
    throw new TypeError(`a client needs endpoints, as in ${example}${found}`);
  }
  return urls.map((url: unknown) => {
    if (typeof url === "string") return url.trim();
    if (url instanceof URL) return url.href;
    throw new TypeError(
      `an endpoint must be a string such as http://127.0.0.1:7080, not ${shown(url)}`,
    );
  });
}

/** Time, randomness and write ids, which tests replace. */
export interface ClientModules {
  /** Milliseconds on a clock that never goes back. */
  readonly now: () => number;
  /** 0 ≤ x < 1. */
  readonly random: () => number;
  /** Resolves early when the signal aborts. */
  readonly sleep: (ms: number, signal: AbortSignal | undefined) => Promise<void>;
  readonly mintWriteId: () => string;
}

export const MODULES: ClientModules = {
  now: () => performance.now(),
  random: () => Math.random(),
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      const timer = setTimeout(wake, ms);
      if (signal !== undefined) onAbort(signal, wake);
    }),
  mintWriteId: () => crypto.randomUUID(),
};
