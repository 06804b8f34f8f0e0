import type { NodeId } from "../../core/ids.ts";
import {
  BATCH_ITEMS_MAX,
  GROUP_BYTES_MAX,
  GROUPED_VALUE_BYTES_MAX,
} from "../../core/limits/batch-limits.ts";
import type { VoteRequest } from "../../core/messages/request.ts";
import type { Vote } from "../../core/messages/vote.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import type { VoteQuorum } from "../../core/quorum/vote-quorum.ts";
import { responseAt, type GroupResponse } from "../../core/response.ts";
import type { Instant } from "../../ports/clock.ts";
import { requestVote } from "../../ports/peer-handler.ts";
import { Deadline } from "../rounds/deadline.ts";
import { GroupRound, type Ended, type SubgroupQuorum } from "../rounds/group-round.ts";
import type { ReplicaFailure, ReplicaSelector } from "../rounds/replica-selector.ts";
import { Round, type RoundEnd, type RoundModules } from "../rounds/round.ts";

/** A group has the earliest deadline of its keys. They are within this share of the first key's remaining time. */
const DEADLINE_SPREAD_MAX = 1 / 16;

/** The prepare or accept phase of one proposal. */
export interface VotePlan {
  readonly request: VoteRequest;
  readonly replicas: readonly NodeId[];
  readonly quorum: VoteQuorum;
  readonly deadline: Deadline;
}

export interface VoteEnd {
  readonly end: RoundEnd;
  readonly round: Pick<ReplicaSelector, "failure">;
  /** The failures of this key, if the round had several keys. */
  readonly failed: readonly ReplicaFailure[] | undefined;
}

interface Group {
  readonly first: KeyVote;
  readonly keys: KeyVote[];
  readonly spreadMs: number;
  until: Instant;
  bytes: number;
}

/** Runs the phases of this node's proposals. Those that start together share one round, with one message per node. */
export class VoteRounds {
  readonly #modules: RoundModules;
  /** The groups that can still be joined. Each starts in a microtask, so a lone proposal waits for no other event. */
  readonly #open: Group[] = [];

  constructor(modules: RoundModules) {
    this.#modules = modules;
  }

  run(plan: VotePlan): Promise<VoteEnd> {
    const { deadline, request } = plan;
    const bytes = request.kind === "accept" ? request.record.bytes.length : 0;
    if (bytes > GROUPED_VALUE_BYTES_MAX || deadline.passed || deadline.span !== undefined) {
      return this.runAlone(plan);
    }
    return new Promise((resolve, reject) => {
      const key = new KeyVote(plan, resolve, reject);
      const group = this.#open.findLast((open) => fits(open, plan, bytes)) ?? this.#openGroup(key);
      group.keys.push(key);
      group.until = Math.min(group.until, deadline.at);
      group.bytes += bytes;
    });
  }

  async runAlone({ request, replicas, quorum, deadline }: VotePlan): Promise<VoteEnd> {
    let sendsLeft = this.#sendsMax(request);
    const round = new Round<Vote>(
      {
        name: request.kind,
        replicas,
        first: replicas.length,
        quorum,
        deadline,
        send: (replica, onResponse, span) => {
          sendsLeft -= 1;
          if (sendsLeft < 0) return;
          requestVote(
            replica,
            request,
            deadline.at,
            (vote) => onResponse(quorum.classify(vote)),
            span,
          );
        },
      },
      this.#modules,
    );
    return { end: await round.run(), round, failed: undefined };
  }

  #openGroup(first: KeyVote): Group {
    const until = first.plan.deadline.at;
    const spreadMs = (until - this.#modules.clock.now()) * DEADLINE_SPREAD_MAX;
    const group: Group = { first, keys: [], spreadMs, until, bytes: 0 };
    this.#open.push(group);
    void this.#start(group);
    return group;
  }

  async #start(group: Group): Promise<void> {
    await Promise.resolve();
    // Microtasks run in order, so this group is the oldest.
    this.#open.shift();
    const { first, keys } = group;
    try {
      if (keys.length === 1) first.resolve(await this.runAlone(first.plan));
      else await this.#runGroup(group);
    } catch (error) {
      for (const key of keys) key.reject(error);
    }
  }

  #runGroup({ first, keys, until }: Group): Promise<void> {
    const { clock } = this.#modules;
    const { kind: name } = first.plan.request;
    const begun = clock.now();
    const deadline = new Deadline(clock, until - begun);
    let sendsLeft = this.#sendsMax(first.plan.request);

    function onEnded(ended: readonly Ended<KeyVote>[]): void {
      const ms = Math.round(clock.now() - begun);
      for (const { quorum: key, end, selector } of ended) {
        key.plan.deadline.spent(() => ({ ...deadline.phases()[0], phase: name, ms, end }));
        key.resolve({ end, round: selector, failed: key.failed });
      }
    }

    const round = new GroupRound<VotePlan, Vote, KeyVote>(
      {
        name,
        quorums: keys,
        deadline,
        send: (replica, plans, onResponse, span) => {
          sendsLeft -= 1;
          if (sendsLeft < 0) return;
          const requests = plans.map(({ request }) => request);
          replica.voteMany(requests, until, (votes) => onResponse(classified(plans, votes)), span);
        },
        onEnded,
      },
      this.#modules,
    );
    return round.run().finally(() => deadline.cancel());
  }

  #sendsMax({ kind }: VoteRequest): number {
    return kind === "accept" && this.#modules.buggify("write-reaches-one-replica") ? 1 : Infinity;
  }
}

/** One key of a shared round. It has its own replicas and quorum, and ends by itself. */
class KeyVote implements SubgroupQuorum<VotePlan, Vote> {
  readonly plan: VotePlan;
  readonly items: readonly VotePlan[];
  readonly replicas: readonly NodeId[];
  readonly first: number;
  readonly failed: ReplicaFailure[] = [];
  readonly resolve: (end: VoteEnd) => void;
  readonly reject: (error: unknown) => void;

  constructor(plan: VotePlan, resolve: KeyVote["resolve"], reject: KeyVote["reject"]) {
    this.plan = plan;
    this.items = [plan];
    this.replicas = plan.replicas;
    this.first = plan.replicas.length;
    this.resolve = resolve;
    this.reject = reject;
  }

  send(): void {
    this.plan.quorum.send();
  }

  wantsMore(): boolean {
    return this.plan.quorum.wantsMore();
  }

  hurry(): void {
    this.plan.quorum.hurry();
  }

  add(node: NodeId, response: GroupResponse<Vote>): void {
    const vote = responseAt(response, 0);
    if (vote.kind !== "ok") this.failed.push({ node, failure: vote.reason });
    this.plan.quorum.add(node, vote);
  }

  verdict(): Verdict {
    return this.plan.quorum.verdict();
  }
}

function fits(group: Group, { deadline, request }: VotePlan, bytes: number): boolean {
  const first = group.first.plan;
  return (
    first.request.kind === request.kind &&
    Math.abs(first.deadline.at - deadline.at) <= group.spreadMs &&
    group.keys.length < BATCH_ITEMS_MAX &&
    group.bytes + bytes <= GROUP_BYTES_MAX
  );
}

/** This also sees the votes that arrive after a key has ended: a late preemption invalidates its pre-promised ballot. */
function classified(plans: readonly VotePlan[], votes: GroupResponse<Vote>): GroupResponse<Vote> {
  if (votes.kind !== "ok") return votes;
  return {
    kind: "ok",
    value: plans.map(({ quorum }, at) => quorum.classify(responseAt(votes, at))),
  };
}
