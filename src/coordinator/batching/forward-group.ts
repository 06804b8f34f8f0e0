import { assert } from "../../core/assert.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import { inDoubt } from "../../core/in-doubt.ts";
import type { SequencerRequest, SequencerResponse } from "../../core/messages/sequencer.ts";
import { SequencerQuorum } from "../../core/quorum/sequencer-quorum.ts";
import type { Verdict } from "../../core/quorum/tally.ts";
import { responseAt, type GroupResponse } from "../../core/response.ts";
import { isRepair } from "../../core/version/strong/condition.ts";
import type { Forwarding, ProtocolModules, WriteOperation } from "../protocol.ts";
import { PROTOCOLS } from "../protocols.ts";
import { replicaResultOf } from "../rounds/forward.ts";
import { sequencerRequestOf, type ForwardPlan } from "../rounds/forward-plan.ts";
import { GroupRound, type EndedSubgroup, type SubgroupQuorum } from "../rounds/group-round.ts";
import { withReforwarding } from "../rounds/reforward.ts";
import type { GroupRun, Group, GroupedKey, WriteItem } from "./plan.ts";

/** One write of the batch on its way to its sequencer. */
interface Forward {
  readonly key: GroupedKey<WriteItem>;
  readonly operation: WriteOperation;
  readonly plan: ForwardPlan;
  readonly request: SequencerRequest;
  readonly quorum: SequencerQuorum;
}

/**
 * Runs a group of a batch's `strong` or `siblings` writes. In these modes one replica of each key, its sequencer,
 * performs the write, so this sends one message to each sequencer with all of its writes. A write that its sequencer
 * provably did not apply continues as a single operation, which can try the key's other replicas.
 */
export async function forwardGroup(
  { first: firstKey, keys, quorumSize: w }: Group<WriteItem>,
  run: GroupRun,
  modules: ProtocolModules,
): Promise<void> {
  const { deadline } = run;
  const { replicas, sequencers } = modules;
  // All keys of a group have the same mode, so the first stands for all.
  const { forwarding } = PROTOCOLS[firstKey.target.properties.mode];
  assert(forwarding !== undefined, "the bucket's mode forwards groups");
  const bySequencer = new Map<NodeId, SequencerWrites>();
  for (const key of keys) {
    const { item, target } = key;
    const operation = { request: item, content: item.content, target, w, deadline };
    const plan = mayReturnValue(item) ? undefined : planOf(operation, forwarding, modules);
    const sequencer = plan && forwarding.orderOf(plan, modules)[0];
    if (plan === undefined || sequencer === undefined) {
      run.runAsSingle(key);
      continue;
    }
    const request = sequencerRequestOf(plan);
    let writes = bySequencer.get(sequencer);
    if (writes === undefined) bySequencer.set(sequencer, (writes = new SequencerWrites(sequencer)));
    writes.items.push({ key, operation, plan, request, quorum: new SequencerQuorum() });
  }
  await new GroupRound<Forward, SequencerResponse, SequencerWrites>(
    {
      name: "forward",
      quorums: [...bySequencer.values()],
      deadline,
      send: (_replica, forwards, onResponse, span, node) => {
        const requests = forwards.map(({ request }) => request);
        const plans = forwards.map(({ plan }) => plan);
        const isWatched = node !== replicas.self && plans.every(({ mayReforward }) => mayReforward);
        const respond = isWatched ? withReforwarding(plans, node, onResponse, modules) : onResponse;
        sequencers.of(node).sequenceMany(requests, deadline.at, respond, span);
      },
      onEnded: (ended) => ended.forEach((writes) => settle(writes, run, forwarding, modules)),
    },
    modules,
  ).run();
}

/** @returns undefined if the write is invalid. It then runs as a single write, which reports the error. */
function planOf(
  operation: WriteOperation,
  forwarding: Forwarding,
  modules: ProtocolModules,
): ForwardPlan | undefined {
  try {
    return forwarding.planOf(operation, modules);
  } catch (error) {
    if (error instanceof KvError) return undefined;
    throw error;
  }
}

/**
 * The sequencer may respond to these with the key's value, which can be too large for a group's response: a conditional
 * increment, and a repair, which clients request with an `If-Match` that can never hold (`isRepair`).
 */
function mayReturnValue({ condition, update }: WriteItem): boolean {
  return condition !== undefined && (isRepair(condition) || update?.kind === "increment");
}

/** Gives each write of one sequencer its result or error, or hands it on to run as a single operation. */
function settle(
  { quorum: writes, end, selector }: EndedSubgroup<SequencerWrites>,
  run: GroupRun,
  forwarding: Forwarding,
  modules: ProtocolModules,
): void {
  for (const { key, operation, plan, quorum } of writes.items) {
    try {
      const outcome = replicaResultOf(plan, quorum, end, selector);
      if (outcome.kind === "refused") {
        // `refusedBy` makes the single write try this sequencer last.
        run.runAsSingle({ at: key.at, item: { ...key.item, refusedBy: writes.replicas[0] } });
      } else if (outcome.kind === "locked") {
        // A transaction or a backup holds the key, and only a single write can wait for that.
        run.runAsSingle(key);
      } else {
        const result = forwarding.resultOf(operation, plan, outcome, modules);
        run.settle(key, { kind: "write", result });
      }
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      // An earlier attempt of a retry may have been applied, so `inDoubt` changes the outcome to `unknown`.
      run.settle(key, { kind: "failed", error: plan.attempt === 1 ? error : inDoubt(error) });
    }
  }
}

/**
 * The writes that go to one sequencer, in the form that `GroupRound` needs: a quorum of one replica. Its verdict says
 * only whether the message got a response. Each write has its own `SequencerQuorum`, which holds its outcome.
 */
class SequencerWrites implements SubgroupQuorum<Forward, SequencerResponse> {
  readonly items: Forward[] = [];
  readonly replicas: readonly NodeId[];
  /** How many replicas are contacted initially. */
  readonly first = 1;
  #verdict: Verdict = "pending";

  constructor(sequencer: NodeId) {
    this.replicas = [sequencer];
  }

  /** `GroupRound` calls this just before it sends the message. From then on, the writes may be applied. */
  send(): void {
    for (const { quorum } of this.items) quorum.send();
  }

  add(node: NodeId, response: GroupResponse<SequencerResponse>): void {
    this.items.forEach(({ quorum }, at) =>
      quorum.add(node, quorum.classify(responseAt(response, at))),
    );
    this.#verdict = response.kind === "ok" ? "met" : "unreachable";
  }

  verdict(): Verdict {
    return this.#verdict;
  }
}
