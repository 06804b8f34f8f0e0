import type { Vote, VoteRequest } from "../../core/messages/vote.ts";
import type { VoteQuorum } from "../../core/quorum/vote-quorum.ts";
import { responseAt, type GroupResponse } from "../../core/response.ts";
import { requestVote } from "../../ports/peer-handler.ts";
import { queryOrder, Round, type RoundModules } from "../rounds/round.ts";
import { SharedRounds, type KeyResult, type KeyRound } from "../rounds/shared-rounds.ts";

/** The prepare or accept phase of one proposal. */
interface KeyVote extends KeyRound<Vote> {
  readonly request: VoteRequest;
  readonly quorum: VoteQuorum;
}

/**
 * Sends the prepare and accept requests of this node's Paxos proposals to the acceptors, and feeds their votes to each
 * proposal's quorum. Proposals of different keys that start a phase together share one message per replica.
 */
export class VoteRounds {
  readonly #modules: RoundModules;
  readonly #shared: Readonly<Record<VoteRequest["kind"], SharedRounds<KeyVote, Vote>>>;

  constructor(modules: RoundModules) {
    const roundsOf = (name: VoteRequest["kind"]): SharedRounds<KeyVote, Vote> =>
      new SharedRounds<KeyVote, Vote>(
        {
          name,
          send: ({ replica, deadline }, keys, onResponse) => {
            const requests = keys.map(({ request }) => request);
            replica.voteMany(requests, deadline, (votes) => onResponse(classified(keys, votes)));
          },
        },
        modules,
      );
    this.#modules = modules;
    this.#shared = { promise: roundsOf("promise"), accept: roundsOf("accept") };
  }

  /** @returns undefined, at once or through the promise, if nothing was sent. The caller then calls `runAlone`. */
  runShared(vote: KeyVote): Promise<KeyResult | undefined> | undefined {
    return this.#shared[vote.request.kind].run(vote);
  }

  async runAlone({ request, preferenceList, quorum, deadline }: KeyVote): Promise<KeyResult> {
    const modules = this.#modules;
    // Fault injection in simulations: the proposal reaches a single acceptor. In production `buggify` returns false.
    const reachesOneReplica =
      request.kind === "accept" && modules.buggify("write-reaches-one-replica");
    let sendsLeft = reachesOneReplica ? 1 : Infinity;
    const round = new Round<Vote>(
      {
        name: request.kind,
        replicas: queryOrder(modules.replicas, preferenceList),
        first: preferenceList.length,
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
      modules,
    );
    return { end: await round.run(), failed: round.requests };
  }
}

/**
 * Passes each vote of a shared response to its key's quorum. This also sees the votes that arrive after a key's phase
 * has ended: a late preemption invalidates the ballot with which its next proposal would skip the prepare phase.
 */
function classified(keys: readonly KeyVote[], votes: GroupResponse<Vote>): GroupResponse<Vote> {
  if (votes.kind !== "ok") return votes;
  return {
    kind: "ok",
    value: keys.map(({ quorum }, at) => quorum.classify(responseAt(votes, at))),
  };
}
