import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { SequencerRequest, SequencerResponse } from "../../core/messages/sequencer.ts";
import type { Timestamps } from "../../ports/timestamps.ts";
import { routeOrWait, type GuardModules } from "../admission/config-guard.ts";
import type { OperationContext } from "../engine/operation-context.ts";
import { checkPlan, type CheckModules } from "./check-plan.ts";
import { LOCKED, type IntentQueues } from "./intent-queues.ts";
import type { KeyLocks } from "./key-locks.ts";
import { lockKey } from "./lock-key.ts";
import { bucketOf, planOf, type SequencerPlan } from "./sequencer-plan.ts";
import type { SiblingsSequencer } from "./siblings/siblings-sequencer.ts";
import type { Combiner } from "./strong/combiner.ts";
import type { WritePause } from "./write-pause.ts";

/** What the requests of one sequencer share. */
export interface Stages {
  readonly pause: WritePause;
  readonly intents: IntentQueues;
  readonly locks: KeyLocks;
  readonly siblings: SiblingsSequencer;
  readonly combiner: Combiner;
}

export interface RunModules extends GuardModules, CheckModules {
  /** @throws KvError `clock-unsafe` if this node's clock is too far from those of the members */
  readonly checkClock: () => void;
  readonly timestamps: Timestamps;
}

/**
 * Runs one forwarded operation on its sequencer. Most operations need none of the waits, and do not await them.
 *
 * The local disk may hang, so each try must start its write within half of the time that is left (`startBy`). That
 * leaves the coordinator the rest to try another replica. With a timeout of 2 s, `startBy` is at 1 s. A write that
 * queues for the key's lock may use all 2 s, and if it gets the lock at 1.2 s, it must start by 1.6 s. Once it has
 * started, no other replica can take over, so only the deadline limits it.
 *
 * @returns `locked` if the operation still has to wait. Its coordinator then forwards it again.
 */
export async function runRequest(
  request: SequencerRequest,
  opContext: OperationContext,
  { pause, intents, locks, siblings, combiner }: Stages,
  modules: RunModules,
): Promise<SequencerResponse> {
  const { clock, replicas, timestamps } = modules;
  const { deadline } = opContext;
  const planIn = (config: ClusterConfig): SequencerPlan => {
    // Starts early any disk write that assigning a timestamp may have to wait for.
    timestamps.prepare();
    return planOf(request, bucketOf(request, config, replicas.self), config, opContext);
  };

  // 1. Wait while a backup pauses writes. The wait is brief, and the pause may outlast it.
  const paused = pause.hold(request, deadline);
  if (paused !== undefined) return paused.then(() => LOCKED);

  const visit = intents.enter(request, deadline);
  try {
    for (let mayCombine = true; ;) {
      // 2. Wait while a transaction's intent is known to be in the way.
      const turn = intents.awaitTurn(visit);
      const refusal = turn && (await turn);
      if (refusal !== undefined) return refusal;
      const startBy = deadline.halfway(clock.now());

      // 3. Wait for the newest configuration and for its lease, and take the replicas from it.
      let plan;
      do {
        if (plan !== undefined) await plan;
        modules.checkClock();
        plan = routeOrWait({ outcome: "not-applied", until: startBy }, modules, planIn);
      } while (plan instanceof Promise);
      checkPlan(plan, modules);

      // 4. Wait for the key's lock, and write.
      if (plan.properties.mode === "siblings") {
        const lock = lockKey(plan, startBy, locks, clock);
        return await siblings.sequence(plan, lock instanceof Promise ? await lock : lock);
      }
      // `strong` operations that wait for the same lock share a proposal, which the first of them starts.
      const group = combiner.groupFor(plan, mayCombine);
      const proposed = combiner.join(group, plan);
      if (group.leader === plan) {
        try {
          // Even a free lock is awaited, so that the rest of a batch can still join.
          void combiner.propose(group, await lockKey(plan, startBy, locks, clock));
        } catch (error) {
          combiner.disband(group);
          throw error;
        }
      }
      const outcome = await proposed;

      // 5. Respond, unless the operation was not proposed, or has found an intent and may wait for it.
      mayCombine = outcome !== "retry-alone";
      const response = typeof outcome === "string" ? undefined : intents.afterTry(visit, outcome);
      if (response !== undefined) return response;
    }
  } finally {
    intents.leave(visit);
  }
}
