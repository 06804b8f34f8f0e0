import type { Scenario } from "../scenario/scenario.ts";
import { simulate } from "../simulate.ts";
import { signatureOf, verdictOf, type RunVerdict } from "./verdict.ts";

/** The maximum number of runs spent on shrinking. */
const TRIES_MAX = 60;

const SIBLINGS_SHARES = ["freshShare", "blindShare", "staleShare", "foreignShare"] as const;
const STRONG_SHARES = ["freshShare", "lastShare", "staleShare", "createShare"] as const;
const SHARES = [
  "pairShare",
  "weakShare",
  "asyncShare",
  "deleteShare",
  "retryShare",
  "repeatShare",
  "reuseShare",
  "derivedIdShare",
  "ttlShare",
] as const;

/** Smaller scenarios that each differ in one respect, largest reductions first. */
function smaller(scenario: Scenario): readonly Scenario[] {
  const candidates: Scenario[] = [];
  for (const fault of scenario.faults) {
    candidates.push({ ...scenario, faults: scenario.faults.filter((kind) => kind !== fault) });
  }
  if (scenario.upgrade !== undefined) candidates.push({ ...scenario, upgrade: undefined });
  if (scenario.buggify) candidates.push({ ...scenario, buggify: false });
  if (scenario.forgets === true) candidates.push({ ...scenario, forgets: undefined });
  if (scenario.antiEntropy === true) candidates.push({ ...scenario, antiEntropy: undefined });
  if (scenario.valuesApart === true) candidates.push({ ...scenario, valuesApart: undefined });
  if (scenario.knobs !== undefined) candidates.push({ ...scenario, knobs: undefined });
  for (const share of SHARES) {
    if ((scenario[share] ?? 0) > 0) candidates.push({ ...scenario, [share]: 0 });
  }
  const { siblings, strong } = scenario;
  for (const share of SIBLINGS_SHARES) {
    if (siblings === undefined || siblings[share] === 0) continue;
    candidates.push({ ...scenario, siblings: { ...siblings, [share]: 0 } });
  }
  for (const share of STRONG_SHARES) {
    if (strong === undefined || strong[share] === 0) continue;
    candidates.push({ ...scenario, strong: { ...strong, [share]: 0 } });
  }
  const halved = (count: number): number => Math.max(1, Math.floor(count / 2));
  for (const size of ["operations", "clients", "keys"] as const) {
    if (scenario[size] > 1) candidates.push({ ...scenario, [size]: halved(scenario[size]) });
  }
  return candidates;
}

/**
 * The smallest scenario found that fails in the same way. The search is greedy: it keeps any
 * reduction that preserves the failure. A reduction changes the effect of later random numbers, so
 * it may also lose the failure.
 */
export async function shrink(failing: Scenario, verdict: RunVerdict): Promise<Scenario> {
  const failure = signatureOf(verdict);
  let smallest = failing;
  let tries = 0;
  for (let progress = true; progress && tries < TRIES_MAX;) {
    progress = false;
    for (const candidate of smaller(smallest)) {
      if (tries >= TRIES_MAX) break;
      tries += 1;
      if (signatureOf(await verdictOf(() => simulate(candidate))) !== failure) continue;
      smallest = candidate;
      progress = true;
      break;
    }
  }
  return smallest;
}
