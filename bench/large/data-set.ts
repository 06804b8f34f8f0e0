/** A data set is loaded once and never opened again: each part runs on a copy. */
import { existsSync } from "node:fs";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { machineText, thisMachine, type Machine } from "../machine.ts";
import type { Figures } from "./report.ts";
import { copyData } from "../folders.ts";

/** Written last, so a directory without it holds an interrupted load. */
const LOADED = "loaded.json";

/** @returns the figures of the load, which may be those of an earlier run */
export async function loadOnce(directory: string, load: () => Promise<Figures>): Promise<Figures> {
  const file = join(directory, LOADED);
  if (existsSync(file)) {
    const earlier = JSON.parse(await readFile(file, "utf8")) as {
      machine: Machine;
      figures: Figures;
    };
    console.log(`reusing ${directory} and its load figures from: ${machineText(earlier.machine)}`);
    return earlier.figures;
  }
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { recursive: true });
  const machine = thisMachine();
  const figures = await load();
  await writeFile(file, JSON.stringify({ machine, figures }));
  return figures;
}

export async function withCopy<T>(
  directory: string,
  use: (copy: string) => Promise<T>,
): Promise<T> {
  const copy = `${directory}.copy`;
  await rm(copy, { recursive: true, force: true });
  try {
    await copyData(directory, copy);
    return await use(copy);
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
}
