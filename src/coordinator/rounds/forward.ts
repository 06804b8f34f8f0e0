import type { CausalContext } from "../../core/causal/causal-context.ts";
import type { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import { USUAL_W } from "../../core/messages/sequencer.ts";
import type { SequencerResponse, SequencerRequest } from "../../core/messages/sequencer.ts";
import { SequencerQuorum } from "../../core/quorum/sequencer-quorum.ts";
import type { Sequencers } from "../../ports/sequencer.ts";
import { when, writeFailure } from "./replicate.ts";
import type { WritePlan, Written } from "./replicate.ts";
import { Round } from "./round.ts";
import type { RoundEnd, RoundModules } from "./round.ts";

export interface ForwardModules extends RoundModules {
  readonly sequencers: Sequencers;
}

/** What a replica has to know to do a whole operation. */
export interface ForwardPlan
  extends WritePlan, Pick<SequencerRequest, "intent" | "context" | "condition"> {}

export interface Forwarded extends Written {
  readonly context: CausalContext;
}

/** `unmet`: the condition did not hold, and nothing was written. */
type Ended =
  | ({ readonly kind: "written" } & Forwarded)
  | Extract<SequencerResponse, { kind: "unmet" }>;

/**
 * Forwards a write to the first of these replicas that can be reached, which then coordinates it. The
 * next replica is asked only when it is proven that the earlier ones did nothing. A silent replica may
 * still do the write long after another one did it and the client got its answer. That late write would
 * supersede what was acknowledged in between.
 *
 * @throws KvError the error that the coordinating replica met; `write-unavailable` when all refused;
 * `write-unknown` when one of them may have done the write.
 */
export async function forward(
  plan: ForwardPlan,
  order: readonly NodeId[],
  modules: ForwardModules,
): Promise<Ended> {
  const { clock } = modules;
  const begun = clock.now();
  let refusal: KvError | undefined;
  for (const replica of order) {
    const now = clock.now();
    // Another replica could not do it in time either, and would only get in the way of those that can.
    if (refusal !== undefined && plan.deadline.endsAt - now < (now - begun) / 2) break;
    const asked = await ask(plan, replica, modules);
    if (asked.kind !== "refused") return asked;
    refusal ??= asked.refusal;
  }
  throw refused(plan, refusal);
}

type Asked =
  | Ended
  /** It is proven that the replica applied nothing. */
  | { readonly kind: "refused"; readonly refusal: KvError | undefined };

async function ask(plan: ForwardPlan, replica: NodeId, modules: ForwardModules): Promise<Asked> {
  const { key, deadline, identity, content, ttlSeconds, durability } = plan;
  const isUsual = plan.isUsualW === true && modules.replicas.knows(replica, "usual-w");
  const w = isUsual ? USUAL_W : plan.w;
  const { intent, context, condition } = plan;
  const request = { intent, key, identity, content, ttlSeconds, durability, w, context, condition };
  const sequencer = modules.sequencers.of(replica);
  const quorum = new SequencerQuorum();
  const round = new Round<SequencerResponse>(
    {
      name: "mint",
      replicas: [replica],
      first: 1,
      quorum,
      deadline,
      ask: (_replica, onResponse) =>
        sequencer.mint(request, deadline.at, (answer) => onResponse(quorum.judge(answer))),
    },
    modules,
  );
  const end = await round.run();
  if (quorum.end?.kind === "written") {
    const { stamp, acked, context: seen } = quorum.end;
    const version = { stamp, writeId: identity.writeId };
    return { kind: "written", version, acked, context: seen };
  }
  if (quorum.end?.kind === "unmet") return quorum.end;
  if (quorum.end !== undefined) throw quorum.end.error;
  // A request that never writes can be repeated: another replica may be asked, whatever this one did.
  const outcome = intent === "write" ? quorum.failedOutcome() : "not-applied";
  if (outcome === "unknown" || end === "deadline") {
    throw unanswered(plan, { outcome, end, failures: round.failures });
  }
  return { kind: "refused", refusal: quorum.refusal };
}

function unanswered(
  plan: ForwardPlan,
  facts: { outcome: "not-applied" | "unknown"; end: RoundEnd; failures: string },
): KvError {
  return writeFailure(plan, {
    outcome: facts.outcome,
    needed: plan.w,
    acked: 0,
    detail: `the replica that sequences the write did not confirm it${when(facts.end)}${facts.failures}`,
  });
}

function refused(plan: ForwardPlan, refusal: KvError | undefined): KvError {
  if (refusal !== undefined && plan.attempt === 1) return refusal;
  const why = "no replica of the key can sequence the write; nothing was written";
  return writeFailure(plan, {
    outcome: "not-applied",
    needed: plan.w,
    acked: 0,
    detail: refusal?.message ?? why,
  });
}
