/** Measures contenders in interleaved rounds, and tells whether something else disturbed them. */
import { availableParallelism } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import type { KeyChoice } from "../load/keys.ts";
import type { LoadResult } from "../load/load.ts";
import { median } from "../median.ts";
import { exitedChildrenCpuSeconds, machineCpuSeconds, usageOf } from "../processes.ts";

/** The slowest replica finishes its work during this share of a turn, and that work is counted. */
const SETTLE_SHARE = 0.05;
/** A round is disturbed if other programs and the hypervisor take more than this share of the machine's cores. */
const FOREIGN_SHARE_MAX = 0.1;
/** It is also disturbed if most of its rates differ from their medians by this factor: the host may be busy. */
const DRIFT_MAX = 1.25;
/** Medians absorb this share of disturbed rounds. */
const DISTURBED_SHARE_MAX = 0.25;

export interface Mix {
  readonly name: string;
  readonly getShare: number;
  readonly keys: KeyChoice;
}

export const PUT: Mix = { name: "PUT", getShare: 0, keys: "uniform" };
export const GET: Mix = { name: "GET", getShare: 1, keys: "uniform" };
/** From Cooper et al., 2010, with whole values in place of fields. */
export const YCSB_A: Mix = { name: "YCSB A", getShare: 0.5, keys: "zipf" };
export const YCSB_B: Mix = { name: "YCSB B", getShare: 0.95, keys: "zipf" };
export const INSERT: Mix = { name: "insert", getShare: 0, keys: "new" };

/** What one contender is asked to do for `seconds`. */
export interface Turn {
  readonly mix: Mix;
  readonly seconds: number;
  readonly connections: number;
}

/** A load generator and the servers that it drives, with all keys stored. */
export interface Driven {
  readonly name: string;
  /** The servers' processes. */
  readonly pids: readonly number[];
  readonly writesOnly?: boolean;
  drive(turn: Turn): Promise<LoadResult>;
}

export interface Schedule extends Omit<Turn, "mix"> {
  readonly mixes: readonly Mix[];
  readonly rounds: number;
}

/** The result of one turn. */
export interface Sample extends LoadResult {
  readonly contender: string;
  readonly mix: string;
  readonly round: number;
  readonly serverMicros: number;
  /** Of one server after the turn, on average. */
  readonly residentMiB: number;
  /** The share of the machine's cores that did not go to this benchmark or stay idle. */
  readonly foreignShare: number;
}

/** @throws if a call fails or reads a wrong value, because the figures would then mean nothing */
export async function measure(
  contenders: readonly Driven[],
  { mixes, rounds, seconds, connections }: Schedule,
): Promise<readonly Sample[]> {
  const samples: Sample[] = [];
  for (const { round, mix, contender } of interleaved(rounds, mixes, contenders)) {
    if (contender.writesOnly === true && mix.getShare > 0) continue;
    const before = readClocks(contender);
    const load = await contender.drive({ mix, seconds, connections });
    await sleep(seconds * 1_000 * SETTLE_SHARE);
    const after = readClocks(contender);
    if (load.errors > 0)
      throw new Error(`${contender.name}, ${mix.name}: ${load.errors} calls failed`);
    const capacity = (after.wall - before.wall) * availableParallelism();
    samples.push({
      ...load,
      contender: contender.name,
      mix: mix.name,
      round,
      serverMicros: ((after.servers - before.servers) * 1e6) / load.requests,
      residentMiB: usageOf(contender.pids).residentBytes / contender.pids.length / 2 ** 20,
      foreignShare: (after.foreign - before.foreign) / capacity,
    });
  }
  return samples;
}

/** Makes at least this many writes through each contender. V8 optimises code by how often it ran, not for how long. */
export async function warmUp(
  contenders: readonly Driven[],
  { writes, connections }: { readonly writes: number; readonly connections: number },
): Promise<void> {
  for (const contender of contenders) {
    for (let left = writes; left > 0;) {
      const { requests, errors } = await contender.drive({ mix: PUT, seconds: 1, connections });
      if (errors > 0 || requests === 0)
        throw new Error(`${contender.name}, warm-up: ${requests} calls, ${errors} errors`);
      left -= requests;
    }
  }
}

/** In seconds. */
function readClocks({ pids }: Driven): Record<"wall" | "servers" | "foreign", number> {
  const own = usageOf([process.pid]).cpuSeconds + exitedChildrenCpuSeconds();
  const foreign = machineCpuSeconds() - own;
  return { wall: performance.now() / 1_000, servers: usageOf(pids).cpuSeconds, foreign };
}

/**
 * The order of measurements. Each round runs every mix on every contender, so a slow minute on the machine affects
 * them all. Each round starts with a different contender.
 */
export function* interleaved<M, C>(
  rounds: number,
  mixes: readonly M[],
  contenders: readonly C[],
): Generator<{ readonly round: number; readonly mix: M; readonly contender: C }> {
  for (let round = 0; round < rounds; round += 1) {
    const first = round % contenders.length;
    const order = [...contenders.slice(first), ...contenders.slice(0, first)];
    for (const mix of mixes) {
      for (const contender of order) yield { round, mix, contender };
    }
  }
}

/** The rounds of one contender at one mix. */
export function seriesOf(
  samples: readonly Sample[],
  of: Pick<Sample, "contender" | "mix">,
): readonly Sample[] {
  return samples.filter(({ contender, mix }) => contender === of.contender && mix === of.mix);
}

/** @returns why the medians of these samples cannot be trusted, or undefined if they can */
export function disturbanceOf(samples: readonly Sample[]): string | undefined {
  const rounds = [...new Set(samples.map(({ round }) => round))];
  const reasons = rounds.flatMap((round) => {
    const own = samples.filter((sample) => sample.round === round);
    const foreign = own.reduce((sum, { foreignShare }) => sum + foreignShare, 0) / own.length;
    if (foreign > FOREIGN_SHARE_MAX)
      return `other work took ${Math.round(foreign * 100)} % of the cores`;
    const speed = median(
      own.map((one) => one.perSecond / median(seriesOf(samples, one).map((it) => it.perSecond))),
    );
    if (Math.max(speed, 1 / speed) <= DRIFT_MAX) return [];
    return `the machine ran at ${Math.round(speed * 100)} % of its usual speed`;
  });
  if (reasons.length <= rounds.length * DISTURBED_SHARE_MAX) return undefined;
  return `${reasons.length} of ${rounds.length} rounds; in the first, ${reasons[0]}`;
}
