import { isRefusal, type Contender, type Refusal } from "../contenders/contender.ts";
import { drive } from "../load/drive.ts";
import type { Load, LoadResult } from "../load/load.ts";
import { fill, openLoop } from "../load/loops.ts";
import { footprintOf, type Footprint } from "./footprint.ts";
import type { Lineup } from "./lineup.ts";
import { thisMachine } from "../machine.ts";
import { keySetOf } from "../load/keys.ts";
import { matrixOf, OFFERED, type Workload } from "./matrix.ts";
import type { CompareOptions, MatrixOptions } from "./options.ts";
import type { Results } from "./results.ts";
import { interleaved } from "./rounds.ts";
import { takeSample, type Sample } from "./sample.ts";
import { rowsOf } from "./summary.ts";

const WARM_UP_SECONDS = 1;

type Drive = (load: Load) => Promise<LoadResult>;

/** Fills all contenders, then drives them in closed loops, then in open loops. */
export async function compare(options: MatrixOptions, lineup: Lineup): Promise<Results> {
  const machine = thisMachine();
  const matrix = matrixOf(options.matrix);
  const run = new Run(options, lineup.contenders);
  await run.fillAll([...new Set([...matrix, ...OFFERED].map(({ valueBytes }) => valueBytes))]);
  await run.warmUp(matrix, drive);
  const closed = await run.rounds(matrix, drive);
  const offered = await run.rounds(OFFERED, (load) => openLoop(load, options.rate));
  return {
    format: 1,
    machine,
    options,
    contenders: lineup.contenders.map(({ name, promise }) => ({ name, promise })),
    absent: lineup.absent,
    notOffered: run.notOffered,
    closed: rowsOf(closed),
    offered: rowsOf(offered),
    footprints: run.footprints,
    samples: [...closed, ...offered],
  };
}

class Run {
  readonly footprints: Footprint[] = [];
  readonly notOffered: Results["notOffered"][number][] = [];
  readonly #options: CompareOptions;
  readonly #contenders: readonly Contender[];

  constructor(options: CompareOptions, contenders: readonly Contender[]) {
    this.#options = options;
    this.#contenders = contenders;
  }

  async fillAll(sizes: readonly number[]): Promise<void> {
    for (const valueBytes of sizes) {
      for (const contender of this.#contenders) {
        if (!contender.ownStorage && this.#isFilled(contender, valueBytes)) continue;
        console.error(`fill: ${contender.name}, values of ${valueBytes} bytes`);
        const target = contender.target({ quorum: "quorum", valueBytes });
        if (isRefusal(target)) throw new Error(`${contender.name}: ${target.why}`);
        const keySet = keySetOf(valueBytes);
        const store = (): Promise<void> => fill(target, keySet);
        this.footprints.push(
          await footprintOf(contender, { valueBytes, values: keySet.count }, store),
        );
      }
    }
  }

  /** Every contender gets a first second unmeasured, to compile code and to open connections. */
  async warmUp([first]: readonly Workload[], by: Drive): Promise<void> {
    if (first === undefined) return;
    for (const contender of this.#contenders) {
      const load = this.#loadOf(contender, first);
      if (!isRefusal(load)) await by({ ...load, getShare: 0.5, seconds: WARM_UP_SECONDS });
    }
  }

  async rounds(workloads: readonly Workload[], by: Drive): Promise<readonly Sample[]> {
    const samples: Sample[] = [];
    for (const { contender, ...what } of interleaved(
      this.#options.rounds,
      workloads,
      this.#contenders,
    )) {
      const sample = await this.#sample(contender, what, by);
      if (sample !== undefined) samples.push(sample);
    }
    return samples;
  }

  async #sample(
    contender: Contender,
    what: { workload: Workload; round: number },
    by: Drive,
  ): Promise<Sample | undefined> {
    const { name } = what.workload;
    const load = this.#loadOf(contender, what.workload);
    if (isRefusal(load)) {
      const known = { contender: contender.name, workload: name, why: load.why };
      if (what.round === 0) this.notOffered.push(known);
      return undefined;
    }
    const sample = await takeSample(contender, what, () => by(load));
    const { perSecond, errors } = sample.load;
    console.error(
      `round ${what.round + 1}: ${name}: ${contender.name}: ${perSecond.toFixed(0)}/s, ${errors} errors`,
    );
    return sample;
  }

  #loadOf(contender: Contender, { valueBytes, mix, quorum }: Workload): Load | Refusal {
    const target = contender.target({ quorum, valueBytes });
    if (isRefusal(target)) return target;
    const { keys, getShare } = mix;
    const { seconds } = this.#options;
    return { target, keySet: keySetOf(valueBytes), keys, getShare, seconds };
  }

  /** Whether the contender whose storage this one shares already has the key set. */
  #isFilled({ folders }: Contender, valueBytes: number): boolean {
    const [folder] = folders;
    return this.#contenders.some(
      (other) =>
        other.ownStorage &&
        other.folders[0] === folder &&
        this.footprints.some(
          (known) => known.contender === other.name && known.valueBytes === valueBytes,
        ),
    );
  }
}
