// The "swap" fault restarts two nodes on each other's data directories. A correct node refuses to serve from one.
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import type { FaultContext } from "../../../jepsen-like/nemesis/fault.ts";
import { NODE_FAULTS } from "../../../jepsen-like/nemesis/node-faults.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

const swap = NODE_FAULTS.find(({ name }) => name === "swap");
const contextOf = (nodes: readonly object[]): FaultContext =>
  ({ nodes, rng: new SeededRng("swap") }) as unknown as FaultContext;

/** A stub node that either becomes ready or exits after it starts. */
async function stubNode(folder: string, { id, ready }: { id: string; ready: boolean }) {
  const data = join(folder, id);
  await mkdir(data);
  await writeFile(join(data, `of-${id}`), "");
  const never = new Promise<never>(() => {});
  return {
    id,
    data,
    running: true,
    kill: () => Promise.resolve(),
    start: () => undefined,
    expectExit: () => undefined,
    ended: () => (ready ? never : Promise.resolve({ code: null, signal: "SIGABRT" })),
    waitReady: () => (ready ? Promise.resolve() : Promise.reject(new Error("it ended"))),
    log: () => "its log",
  };
}

describe("the fault that swaps data directories", () => {
  test("skips a node that is not running, such as one that was just wiped", async () => {
    const context = contextOf([{ running: true }, { running: false }]);
    expect(await swap?.begin(context)).toMatchObject({ isSkipped: true });
  });

  test("accepts that a node exits when started on another's directory, but throws if it becomes ready", async () => {
    const folder = temporaryFolder();
    const crashing = await stubNode(folder, { id: "n1", ready: false });
    const alsoCrashing = await stubNode(folder, { id: "n2", ready: false });
    const serving = await stubNode(folder, { id: "n3", ready: true });
    const active = await swap?.begin(contextOf([crashing, alsoCrashing]));
    expect(await readdir(crashing.data)).toEqual(["of-n2"]);
    await active?.end();
    expect(await readdir(crashing.data)).toEqual(["of-n1"]);
    await expect(swap?.begin(contextOf([crashing, serving]))).rejects.toThrow(
      "n3 serves another node's directory\nits log",
    );
  });
});
