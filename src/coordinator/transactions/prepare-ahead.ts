import type { Replicas } from "../../ports/replicas.ts";
import { leaveToRecovery } from "../intents/resolve.ts";
import { runStep, type StepModules } from "../intents/steps.ts";
import type { Participant, TransactionPlan } from "./plan.ts";

const PREPARE = { kind: "query", onlyPrepares: true } as const;

/**
 * Has the proposers of new keys run the Paxos prepare phase while the primary is being locked, so that locking these
 * keys takes one round less. It places no intent, so a failure or a delayed copy affects only latency.
 *
 * @param primaryLock nothing is sent after it has settled
 */
export async function prepareAhead(
  secondaries: readonly Participant[],
  primaryLock: Promise<unknown>,
  { configVersion, locksUntil: until, span }: TransactionPlan,
  modules: StepModules,
): Promise<void> {
  const { clock, replicas } = modules;
  const scope = { configVersion, until, triesUntil: clock.now(), span };
  const tooLate = Promise.allSettled([primaryLock]).then(() => false);
  await Promise.all(
    secondaries.map(async ({ key, preferenceList }) => {
      const mayBeNew = new Promise<boolean>((resolve) => {
        if (!preferenceList.includes(replicas.self)) return resolve(true);
        replicas.of(replicas.self).digest(key, until, (response) => {
          resolve(response.kind === "ok" && response.value.digest === "");
        });
      });
      if (await Promise.race([tooLate, mayBeNew]))
        await runStep({ key, step: PREPARE }, scope, modules).catch(leaveToRecovery);
    }),
  );
}

/** Whether every majority of the key's replicas has a distant one. Only then is a round worth an extra message. */
export function hasDistantQuorum({ preferenceList }: Participant, replicas: Replicas): boolean {
  const distant = preferenceList.filter((node) => replicas.isDistant(node));
  return 2 * distant.length >= preferenceList.length;
}
