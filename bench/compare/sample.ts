import type { Contender } from "../contenders/contender.ts";
import type { LoadResult } from "../load/load.ts";
import type { OpenLoadResult } from "../load/loops.ts";
import { usageOf } from "../processes.ts";
import type { Workload } from "./matrix.ts";

/** One load on one contender. */
export interface Sample {
  readonly contender: string;
  readonly workload: string;
  readonly round: number;
  readonly load: LoadResult | OpenLoadResult;
  readonly cpuMicrosPerRequest: number;
  /** Set only for write-only loads. */
  readonly writtenBytesPerPut: number | undefined;
}

/** Runs the load, and reads the servers' resource usage from the kernel before and after. */
export async function takeSample(
  contender: Pick<Contender, "name" | "pids">,
  { workload, round }: { workload: Workload; round: number },
  drive: () => Promise<LoadResult | OpenLoadResult>,
): Promise<Sample> {
  const before = usageOf(contender.pids);
  const load = await drive();
  const after = usageOf(contender.pids);
  const perRequest = (spent: number): number => spent / load.requests;
  return {
    contender: contender.name,
    workload: workload.name,
    round,
    load,
    cpuMicrosPerRequest: perRequest((after.cpuSeconds - before.cpuSeconds) * 1e6),
    writtenBytesPerPut:
      workload.mix.getShare === 0
        ? perRequest(after.writtenBytes - before.writtenBytes)
        : undefined,
  };
}
