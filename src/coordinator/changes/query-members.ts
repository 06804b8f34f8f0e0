import { KvError } from "../../core/errors.ts";
import { reasonText, type ReplicaResponse, type Failure } from "../../core/response.ts";
import type { NodeId } from "../../core/ids.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Replicas } from "../../ports/replicas.ts";
import { TIMER_GRAIN_MS } from "../engine/deadline.ts";

// Scatter and gather for the change feed. A key's quorum round can stop at R responses, but the feed wants one from
// every member, to advance each member's log position. So it waits for all, and skips slow members only after a delay.
// It does not wait for a member that the failure detector has found silent, or every page would be late.

const STRAGGLER_MS = 200;
const RETRY_MS = 25;

interface MemberQuery<T> {
  readonly nodes: readonly NodeId[];
  readonly deadline: Instant;
  readonly send: (
    replica: PeerHandler,
    node: NodeId,
    onResponse: (response: ReplicaResponse<T>) => void,
  ) => void;
  /** After this long, stop waiting for slow members if the responses so far are enough. */
  readonly stragglerMs?: number | undefined;
  /** Whether to retry a member after this failure. Until it responds, it counts as unresponsive. */
  readonly isRetried?: (failure: Failure) => boolean;
  /** Whether these responses are sufficient. */
  readonly isEnough: (responses: ReadonlyMap<NodeId, T>) => boolean;
}

/**
 * A member rejects reads of its change log until it has the configuration that switched `changes` on and has synced the
 * start of the log. That may be shortly after the configuration change was acknowledged. Its refusal has the reason
 * `epoch-mismatch`.
 */
export function isLogStarting({ reason }: Failure): boolean {
  return reason === "epoch-mismatch";
}

/**
 * Like {@link queryMembers}, for a client's page of a change feed.
 *
 * @throws KvError `read-unavailable` if the responses are not enough and a member has refused with `data-lost`: it is
 * the bucket's only replica, and has lost data. The error names that cause, which only an operator can resolve.
 */
export async function queryLogs<T>(
  query: MemberQuery<T>,
  modules: Parameters<typeof queryMembers>[1],
): Promise<ReadonlyMap<NodeId, T>> {
  const lost: NodeId[] = [];
  const send: MemberQuery<T>["send"] = (replica, node, onResponse) =>
    query.send(replica, node, (response) => {
      if (response.kind === "refused" && response.reason === "data-lost") lost.push(node);
      onResponse(response);
    });
  const responses = await queryMembers({ ...query, send }, modules);
  if (lost[0] === undefined || query.isEnough(responses)) return responses;
  throw new KvError("read-unavailable", `${lost[0]} ${reasonText("data-lost")}`);
}

/**
 * Queries all the given members concurrently.
 *
 * @returns the responses received by the deadline, or by the time that stragglers can be skipped. They may not be
 * enough, so the caller must check.
 */
export function queryMembers<T>(
  {
    nodes,
    deadline,
    stragglerMs = STRAGGLER_MS,
    send: sendTo,
    isRetried,
    isEnough,
  }: MemberQuery<T>,
  { clock, replicas }: { readonly clock: Clock; readonly replicas: Replicas },
): Promise<ReadonlyMap<NodeId, T>> {
  const responses = new Map<NodeId, T>();
  const pending = new Set(nodes);
  const retries = new Map<NodeId, Timer>();
  let maySkipStragglers = false;
  let isEnded = false;
  const isSilent = (node: NodeId): boolean => replicas.witnessesSilence(replicas.self, node);
  return new Promise((resolve) => {
    const timer = clock.after(stragglerMs, () => {
      maySkipStragglers = true;
      endIfEnough();
    });
    const end = (): void => {
      isEnded = true;
      timer.cancel();
      for (const retry of retries.values()) retry.cancel();
      timeout.cancel();
      resolve(responses);
    };
    const endIfEnough = (): void => {
      if (pending.size === 0) return end();
      if ((maySkipStragglers || [...pending].every(isSilent)) && isEnough(responses)) end();
    };
    const leftMs = deadline - clock.now();
    const timeout = clock.after(Math.max(0, leftMs), end);
    // The timer of an earlier query may have fired slightly before the deadline.
    if (leftMs < TIMER_GRAIN_MS || nodes.length === 0) return end();
    const send = (node: NodeId): void => {
      sendTo(replicas.of(node), node, (response) => {
        if (isEnded) return;
        if (response.kind !== "ok" && isRetried?.(response) === true) {
          retries.set(
            node,
            clock.after(RETRY_MS, () => send(node)),
          );
          return;
        }
        pending.delete(node);
        if (response.kind === "ok") responses.set(node, response.value);
        endIfEnough();
      });
    };
    for (const node of nodes) send(node);
  });
}
