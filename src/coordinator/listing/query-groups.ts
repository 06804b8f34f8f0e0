import { readsNeeded, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ListRequest, ListResponse } from "../../core/messages/list.ts";
import { Tally, type Verdict } from "../../core/quorum/tally.ts";
import type { Failure, ReplicaResponse } from "../../core/response.ts";
import { OperationContext } from "../engine/operation-context.ts";
import type { RoundModules } from "../engine/engine.ts";
import type { Hedging } from "../engine/hedging.ts";
import type { Phase } from "../engine/phase.ts";
import { Round, type Quorum } from "../engine/round.ts";
import type { ListGroup } from "./list-groups.ts";

/** A replica refuses a whole request for these reasons, even if they concern only one of its partitions. */
const PARTITION_FAILURES: ReadonlySet<string | undefined> = new Set<Failure["reason"]>([
  "resynchronising",
  "damaged-record",
  "newer-record",
  "newer-answer",
  "storage-error",
]);

export interface QueryModules extends RoundModules {
  /** Listings take longer than reads, so they have their own delay and budget. */
  readonly hedging: Hedging;
}

export interface GroupQuery {
  readonly groups: readonly ListGroup[];
  /** The request for a node that is asked for these partitions, which are in ascending order. */
  readonly requestFor: (partitions: readonly number[]) => ListRequest;
  /** One response for each group suffices, instead of a quorum. */
  readonly needsOneReplica?: boolean;
  readonly opContext: OperationContext;
}

/** One node's response, with the partitions for which it was asked. */
export interface NodePage extends ListResponse {
  readonly node: NodeId;
  readonly partitions: readonly number[];
}

export interface QuorumPages {
  /** Each partition of the query is covered by the pages of at least a quorum of its replicas. */
  readonly pages: readonly NodePage[];
  /** The fewest replicas that responded for any partition, not counting the extra ones of a rebalance. */
  readonly acked: number;
}

interface Item {
  readonly group: ListGroup;
  readonly query: GroupQuery;
  /** Collects the responses to the entire query. */
  readonly pages: NodePage[];
}

type GroupRound = Round<Item, ListResponse, ListQuorum>;

const LIST: Phase<Item, ListResponse> = {
  name: "list",
  // That of listings: see `QueryModules.hedging`.
  setsHedgingDelay: true,
  sendMany: ({ node, replica, deadline, span }, items, onResponse) => {
    const [{ query, pages }] = items as readonly [Item];
    const partitions = items.flatMap(({ group }) => group.partitions).toSorted((a, b) => a - b);
    replica.list(
      query.requestFor(partitions),
      deadline,
      (response) => {
        if (response.kind !== "ok") return onResponse(response);
        pages.push({ ...response.value, node, partitions });
        onResponse({ kind: "ok", value: items.map(() => response) });
      },
      span,
    );
  },
};

/**
 * Queries a quorum of each group. Each group is a round with its own quorum, fallbacks and hedged requests, but the
 * rounds share their messages: a node gets one request, for all partitions that are asked of it.
 *
 * @throws KvError `read-unavailable`, `read-timeout`
 */
export async function queryGroups(query: GroupQuery, modules: QueryModules): Promise<QuorumPages> {
  const pages: NodePage[] = [];
  const items = query.groups.map((group) => ({ group, query, pages }));
  let rounds = await runTogether(items, query.opContext, modules);
  // Two replicas of a group may each have refused because of another group's partition. Alone, it has its quorum.
  if (rounds.length > 1 && rounds.some(mayMeetQuorumAlone)) {
    const repeated = rounds.map(async (round) =>
      mayMeetQuorumAlone(round)
        ? await runTogether([round.item], query.opContext, modules)
        : [round],
    );
    rounds = (await Promise.all(repeated)).flat();
  }
  const failed = rounds.find(({ end }) => end !== "met");
  if (failed !== undefined) throw failureOf(failed);
  const acked = rounds.map(({ item, quorum }) => withoutExtra(quorum.tally.succeeded, item.group));
  // A copy, because a slow replica may still respond.
  return { pages: [...pages], acked: Math.min(...acked) };
}

async function runTogether(
  items: readonly Item[],
  page: OperationContext,
  { clock, engine, hedging }: QueryModules,
): Promise<readonly GroupRound[]> {
  const leftMs = page.deadline.endsAt - clock.now();
  const opContext = new OperationContext(clock, leftMs, leftMs, page.span);
  // One client waits for all of the rounds.
  opContext.batch = items;
  const rounds = items.map((item): GroupRound => {
    const { group, query } = item;
    const { responded = [] } = group;
    const needed = query.needsOneReplica === true ? 1 : readsNeeded(group);
    const quorum = new ListQuorum(new Tally({ replicas: group.replicas, needed }));
    for (const node of responded) quorum.tally.add(node, "ok");
    const replicas = group.replicas.filter((node) => !responded.includes(node));
    const first = needed - responded.length;
    const sharedKey = undefined;
    return new Round({ phase: LIST, item, sharedKey, replicas, first, quorum, opContext, hedging });
  });
  try {
    await engine.runTogether(rounds);
    return rounds;
  } finally {
    opContext.releasePhases(page);
  }
}

class ListQuorum implements Quorum<ListResponse> {
  readonly tally: Tally;

  constructor(tally: Tally) {
    this.tally = tally;
  }

  add(node: NodeId, { kind }: ReplicaResponse<ListResponse>): void {
    this.tally.add(node, kind);
  }

  verdict(): Verdict {
    return this.tally.verdict();
  }
}

function mayMeetQuorumAlone({ end, requests }: GroupRound): boolean {
  return end === "unreachable" && requests.some(({ failure }) => PARTITION_FAILURES.has(failure));
}

function failureOf({ end, failures, item, quorum }: GroupRound): KvError {
  const [needed, acked] = [readsNeeded(item.group), quorum.tally.succeeded];
  return new KvError(
    end === "deadline" ? "read-timeout" : "read-unavailable",
    `${acked} of ${needed} required replicas responded for ${item.group.partitions.length} partitions${failures}`,
    { needed, acked },
  );
}
