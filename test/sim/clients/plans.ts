import type { Plan } from "./attempt.ts";
import type { Client } from "./client.ts";
import { changesQuorums, type Scenario } from "../scenario/scenario.ts";

const TIMEOUTS_MS = [100, 500, 2_000, 2_000] as const;
/** The timeout of clients that must get a response. */
const LONG_TIMEOUT_MS = 2_000;
/** Short enough that versions expire during a run. */
const TTL_SECONDS_MAX = 3;
const CHURN: readonly Plan["kind"][] = ["put", "get", "delete", "get"];
const SESSION_STEPS = 8;
const SESSION_KEYS = 3;
/**
 * A client's longest backoff after a rejection. Without it, a few isolated nodes would use up the
 * run's operations.
 */
export const REFUSED_PAUSE_MS = 200;
/** The maximum number of attempts per write. */
export const ATTEMPTS_MAX = 4;

/** The next operation of a client. No other operation has this `id`. */
export function nextPlan(scenario: Scenario, client: Client, id: string): Plan {
  const plan = registerPlan(scenario, client, id);
  if (scenario.workload === "sessions") return sessionPlan(plan, client, scenario);
  if (scenario.workload !== "churn") return plan;
  return ofKind(plan, CHURN[client.steps % CHURN.length] ?? "get", scenario);
}

export function registerPlan(
  scenario: Scenario,
  { number, rng, ttlRng }: Pick<Client, "number" | "rng" | "ttlRng">,
  id: string,
): Plan {
  const { keys, n, r, w, weakShare, asyncShare, deleteShare, ttlShare } = scenario;
  const write = rng.fraction() < 0.5;
  const weak = rng.fraction() < weakShare;
  const kind = write ? (rng.fraction() < deleteShare ? "delete" : "put") : "get";
  const expires = kind === "put" && ttlRng.fraction() < ttlShare;
  return {
    kind,
    key: `key-${rng.below(keys)}`,
    writeId: id,
    value: id,
    ttlSeconds: expires ? 1 + ttlRng.below(TTL_SECONDS_MAX) : undefined,
    r: weak && !write ? 1 + rng.below(n) : r,
    w: weak && write ? 1 + rng.below(n) : w,
    // Half of the clients leave R and W to the bucket.
    sizedByBucket: (changesQuorums(scenario) && !weak && number % 2 === 0) || undefined,
    durability: rng.fraction() < asyncShare ? "async" : "sync",
    timeoutMs: scenario.loneFaults === true ? LONG_TIMEOUT_MS : timeoutMs(rng),
    attempt: 1,
    context: undefined,
  };
}

/** Runs sessions in sequence. Each uses a few keys, and writes some that it has just read. */
function sessionPlan(plan: Plan, { rng, steps, session }: Client, scenario: Scenario): Plan {
  if (steps % SESSION_STEPS === 0) {
    session.keys = Array.from({ length: SESSION_KEYS }, () => `key-${rng.below(scenario.keys)}`);
  }
  const key = session.keys[rng.below(SESSION_KEYS)] ?? plan.key;
  const justRead = session.lastRead === key;
  const kind = justRead && rng.fraction() < 0.5 ? "put" : plan.kind;
  session.lastRead = kind === "get" ? key : undefined;
  return { ...ofKind(plan, kind, scenario), key };
}

/**
 * Changes the kind of a plan. The generated r, w and expiry are kept only if they are valid for the
 * new kind.
 */
function ofKind(plan: Plan, kind: Plan["kind"], { r, w }: Scenario): Plan {
  if ((kind === "get") === (plan.kind === "get")) {
    return { ...plan, kind, ttlSeconds: kind === "put" ? plan.ttlSeconds : undefined };
  }
  return { ...plan, kind, r, w, ttlSeconds: undefined };
}

/** The same write id with other content, which is invalid. */
export function withOtherContent(plan: Plan): Plan {
  return { ...plan, kind: "put", value: `${plan.value} again` };
}

export function timeoutMs(rng: Client["rng"]): number {
  return TIMEOUTS_MS[rng.below(TIMEOUTS_MS.length)] ?? 2_000;
}
