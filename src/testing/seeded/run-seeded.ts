import { commandsOf, type SendCommand } from "../commands.ts";
import { MemoryCluster, type MemoryClusterOptions } from "../memory-cluster.ts";
import { currentRun, Run } from "./run.ts";
import { SeededSurroundings } from "./seeded-surroundings.ts";
import { takeOverProcess } from "./take-over-process.ts";

interface SeededOptions extends MemoryClusterOptions {
  readonly seed: number | string;
  readonly timeLimitMs: number;
}

/** Runs `main`, which gets the commands of a new cluster, on virtual time. */
export async function runSeeded<T>(
  options: SeededOptions,
  main: (send: SendCommand) => Promise<T>,
): Promise<T> {
  if (currentRun() !== undefined) throw new Error("simulate cannot be called within a simulation");
  const run = new Run(options.seed);
  const surroundings = new SeededSurroundings(run);
  let cluster: MemoryCluster | undefined;
  const execute = commandsOf(() => (cluster = new MemoryCluster(options, surroundings)));
  const send: SendCommand = async (command) => {
    if (currentRun() !== run) throw new Error("a simulated cluster works only within its own run");
    return await execute(command);
  };
  const release = takeOverProcess(run, surroundings.connector);
  try {
    return await run.drive(() => main(send), { ...options, onEnd: () => cluster?.kill() });
  } finally {
    release();
  }
}
