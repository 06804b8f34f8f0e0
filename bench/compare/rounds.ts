/**
 * The order of measurements. Each round runs every workload on every contender, so a busy minute on the machine affects
 * them all. Each round starts with a different contender.
 */
export function* interleaved<W, C>(
  rounds: number,
  workloads: readonly W[],
  contenders: readonly C[],
): Generator<{ readonly round: number; readonly workload: W; readonly contender: C }> {
  for (let round = 0; round < rounds; round += 1) {
    const first = round % contenders.length;
    const order = [...contenders.slice(first), ...contenders.slice(0, first)];
    for (const workload of workloads) {
      for (const contender of order) yield { round, workload, contender };
    }
  }
}
