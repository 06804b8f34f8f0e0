import type { Contender } from "../contenders/contender.ts";
import { bytesIn } from "../folders.ts";
import { usageOf } from "../processes.ts";

/** Bytes per value, summed over all copies, when a set of values is first stored. */
export interface Footprint {
  readonly contender: string;
  readonly valueBytes: number;
  readonly values: number;
  readonly residentBytes: number;
  /** Growth of the data directories, including logs and preallocated files. */
  readonly folderBytes: number;
  /** Bytes written to the disk. */
  readonly writtenBytes: number;
}

export async function footprintOf(
  contender: Contender,
  { valueBytes, values }: { valueBytes: number; values: number },
  fill: () => Promise<void>,
): Promise<Footprint> {
  const before = await look(contender);
  await fill();
  const after = await look(contender);
  const perValue = (of: (look: Look) => number): number => (of(after) - of(before)) / values;
  return {
    contender: contender.name,
    valueBytes,
    values,
    residentBytes: perValue(({ residentBytes }) => residentBytes),
    folderBytes: perValue(({ folderBytes }) => folderBytes),
    writtenBytes: perValue(({ writtenBytes }) => writtenBytes),
  };
}

interface Look {
  readonly residentBytes: number;
  readonly folderBytes: number;
  readonly writtenBytes: number;
}

async function look({ pids, folders }: Contender): Promise<Look> {
  const sizes = await Promise.all(folders.map(bytesIn));
  const folderBytes = sizes.reduce((sum, bytes) => sum + bytes, 0);
  return { ...usageOf(pids), folderBytes };
}
