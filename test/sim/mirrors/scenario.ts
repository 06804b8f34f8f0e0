import { assert } from "../../../src/core/assert.ts";
import type { Mode } from "../../../src/core/buckets/bucket.ts";
import { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";

export const FAULTS = [
  "kill",
  "power loss",
  "crash during a page",
  "lost disk",
  "partition",
  "process pause",
  "join",
  "link cut",
  "one-directional link cut",
  "clock step",
] as const;
export type Fault = (typeof FAULTS)[number];

export type Episode = "pause" | "long cut" | "detach" | "reseed" | "promote" | "cancel" | "force";

interface SiteScenario {
  readonly members: number;
  /** Clients, operators and the other site also use a coordinator-only node. */
  readonly hasCoordinator: boolean;
  readonly clockOffsetMs: number;
}

export interface MirrorScenario {
  readonly seed: string;
  readonly mode: Mode;
  readonly twoWay: boolean;
  readonly a: SiteScenario;
  readonly b: SiteScenario;
  /** `default` exists at both sites; `add` creates any other at the target. */
  readonly bucket: string;
  /** Tombstone GC runs every second. */
  readonly collects: boolean;
  /** The mirror is added after the GC watermark has passed the first writes. */
  readonly hasOldData: boolean;
  /** Site a's bucket has W = 1 and R = 3, so an acknowledged write may be on a single replica. */
  readonly hasMinorityWrites?: boolean;
  /** Most puts and deletes are transactions. Only in a `strong` bucket. */
  readonly hasTransactions?: boolean;
  readonly link: { readonly delayMs: number; readonly lost: number; readonly late: number };
  readonly faults: readonly Fault[];
  readonly episodes: readonly Episode[];
}

/** Large sites are rare, because a run's CPU time grows with the square of their size. */
const MEMBERS = [...Array.from({ length: 16 }, () => 1), 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5];
const MEMBERS_TOTAL_MAX = 6;
const CLOCK_OFFSETS_MS = [0, 0, 0, 0, 700, -700, 20_000, -20_000, 5_000_000, -5_000_000];

export function pick<T>(rng: SeededRng, choices: readonly T[]): T {
  const choice = choices[rng.below(choices.length)];
  assert(choice !== undefined, "no choice is undefined");
  return choice;
}

export function mirrorScenario(seed: string, wantedMode?: Mode): MirrorScenario {
  const rng = new SeededRng(seed).fork("scenario");
  const anyMode = pick<Mode>(rng, ["lww", "lww", "siblings", "strong", "strong"]);
  const mode = wantedMode ?? anyMode;
  const twoWay = rng.below(2) === 0 && mode !== "strong";
  const collects = rng.below(mode === "siblings" ? 2 : 3) === 0;
  const site = (membersMax: number): SiteScenario => ({
    members: Math.min(membersMax, pick(rng, MEMBERS)),
    hasCoordinator: rng.below(10) === 0,
    clockOffsetMs: pick(rng, CLOCK_OFFSETS_MS),
  });
  const a = site(MEMBERS_TOTAL_MAX);
  const possible: Episode[] = ["pause", "reseed"];
  if (!twoWay) possible.push("promote", "promote", "cancel", "force", "force");
  if (collects) possible.push("long cut", "long cut");
  // The reseed of a detached two-way siblings mirror leaves the merge to the operator.
  if (collects && !(mode === "siblings" && twoWay)) possible.push("detach", "detach");
  const scenario: MirrorScenario = {
    seed,
    mode,
    twoWay,
    a,
    b: site(MEMBERS_TOTAL_MAX - a.members),
    bucket: pick(rng, ["default", "orders"]),
    collects,
    hasOldData: collects && rng.below(3) === 0,
    link: {
      delayMs: pick(rng, [2, 40, 150]),
      lost: pick(rng, [0, 0, 0.01]),
      late: pick(rng, [0, 0, 0.02]),
    },
    faults: FAULTS.filter(() => rng.below(2) === 0),
    episodes: Array.from({ length: pick(rng, [1, 1, 1, 2]) }, () => pick(rng, possible)),
  };
  if (mode === "strong") return { ...scenario, hasTransactions: rng.below(2) === 0 };
  if (a.members < 3 || rng.below(3) > 0) return scenario;
  // W = 1 does not survive the loss of a disk.
  const faults = scenario.faults.filter((fault) => fault !== "lost disk");
  return { ...scenario, bucket: "orders", hasMinorityWrites: true, faults };
}
