import { setTimeout as sleep } from "node:timers/promises";
import type { RequestOptions } from "../../../client/calls/call-options.ts";
import type { ClusterStatus, KvClient } from "../../../client/client.ts";
import { CliError, EXIT, isTransient } from "../../exit-code.ts";
import { MEMBERS_MIN, type Side } from "./theory.ts";

/** The 8 s of the configuration lease, and a margin. Until it expires, the minority still serves some reads. */
const LEASE_EXPIRY_MS = 8_500;
/** How long a partition or a heal may take to show in the nodes' status. */
const SETTLE_TIMEOUT_MS = 45_000;
const POLL_MS = 100;

/** The two sides of the partition, each with the node through which it is probed. */
export interface Sides {
  /** The index of the isolated node among the endpoints. */
  readonly isolatedAt: number;
  readonly nodes: Readonly<Record<Side, { readonly id: string; readonly endpoint: string }>>;
}

/** Isolates the last member among the endpoints. @throws CliError unless the cluster is fit for the test */
export async function chooseSides(
  client: KvClient,
  endpoints: readonly string[],
  { n, ...options }: RequestOptions & { readonly n: number },
): Promise<Sides> {
  const membersMin = Math.max(n, MEMBERS_MIN);
  const statuses = await Promise.all(endpoints.map((one) => client.admin.cluster(one, options)));
  const members = statuses.flatMap((status, at) =>
    status.role === "coordinator" ? [] : [{ id: status.node, endpoint: endpoints[at] ?? "", at }],
  );
  const [majority, minority] = [members[0], members.at(-1)];
  if (statuses.some(({ members: { length } }) => length < membersMin)) {
    throw new CliError(EXIT.usage, `the matrix needs a cluster of at least ${membersMin} members`);
  }
  if (majority === undefined || minority === undefined || majority.id === minority.id) {
    throw new CliError(EXIT.usage, "--endpoints must name at least two members, one for each side");
  }
  if (new Set(statuses.map(({ clusterId }) => clusterId)).size > 1) {
    throw new CliError(EXIT.usage, "the endpoints belong to different clusters: see `kv status`");
  }
  const problem = statuses.map(unfitness).find((one) => one !== undefined);
  if (problem !== undefined) {
    throw new CliError(
      EXIT.unavailable,
      `the matrix needs a healthy cluster, but ${problem}`,
      "Nothing was changed. `kv status` shows what is wrong.",
    );
  }
  return { isolatedAt: minority.at, nodes: { majority, minority } };
}

function unfitness({ members, node, resync, state, transfer }: ClusterStatus): string | undefined {
  if (state !== "ready") return `${node} is ${state}`;
  if (resync !== null) return `${node} is resyncing`;
  if ((transfer ?? null) !== null) return "a rebalance is in progress";
  const down = members.find((member) => member.state === "unreachable");
  return down && `${node} cannot reach ${down.id}`;
}

/**
 * Waits for the steady state of the partition: both sides have detected it, and the minority's lease has expired.
 * Probing earlier would give results that depend on timing, and a partition that never took effect would show as
 * contradictions.
 */
export async function awaitPartition(
  client: KvClient,
  { nodes }: Sides,
  options: RequestOptions,
): Promise<void> {
  const isolated = nodes.minority.id;
  let noticedAt = Infinity;
  const failure = `the partition did not take effect: ${isolated} must lose its links to all other members, in both directions, and stay reachable for clients`;
  await poll(failure, options, async () => {
    const majority = await client.admin.cluster(nodes.majority.endpoint, options);
    const minority = await client.admin.cluster(nodes.minority.endpoint, options);
    const across = [
      ...majority.members.filter(({ id }) => id === isolated),
      ...minority.members.filter(({ id }) => id !== isolated),
    ];
    const isNoticed = across.every(({ state }) => state !== "connected");
    noticedAt = isNoticed ? Math.min(noticedAt, performance.now()) : Infinity;
    return (
      across.every(({ state }) => state === "unreachable") &&
      performance.now() - noticedAt >= LEASE_EXPIRY_MS
    );
  });
}

export function awaitHealed(
  client: KvClient,
  { nodes }: Sides,
  options: RequestOptions,
): Promise<void> {
  return poll(`${nodes.minority.id} did not reconnect after the heal`, options, async () => {
    const statuses = await Promise.all(
      Object.values(nodes).map(({ endpoint }) => client.admin.cluster(endpoint, options)),
    );
    return statuses.every(({ members }) => members.every(({ state }) => state !== "unreachable"));
  });
}

/** Repeats a request while it fails transiently, at most for the settle timeout. */
export async function retry<T>(request: () => Promise<T>, signal?: AbortSignal): Promise<T> {
  const deadline = performance.now() + SETTLE_TIMEOUT_MS;
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (!isTransient(error) || performance.now() > deadline) throw error;
    }
    await sleep(POLL_MS, undefined, { signal });
  }
}

async function poll(
  failure: string,
  { signal }: RequestOptions,
  holds: () => Promise<boolean>,
): Promise<void> {
  const deadline = performance.now() + SETTLE_TIMEOUT_MS;
  const orFalse = (error: unknown): boolean => {
    if (isTransient(error)) return false;
    throw error;
  };
  while (!(await holds().catch(orFalse))) {
    if (performance.now() > deadline) {
      throw new CliError(EXIT.internal, `after ${SETTLE_TIMEOUT_MS / 1_000} s, ${failure}`);
    }
    await sleep(POLL_MS, undefined, { signal });
  }
}
