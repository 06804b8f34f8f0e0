// The playground simulates a cluster in the browser. `write(1)` and `read(1)` go through node 1, a "cut" step breaks
// the link between two nodes, and "crowd" starts background clients. A verdict classifies an operation's result.
// `play` takes the steps in order, and waits after each until the cluster is idle.
import { expect, test } from "vitest";
import type { Run } from "../../../../src/pages/playground/model/run/run.ts";
import { Script } from "../../../../src/pages/playground/model/run/script.ts";
import { lastVerdict, open, play, read, write } from "./play.ts";

async function perform(run: Run, script: Script): Promise<void> {
  while (!script.isOver || run.isBusy) {
    for (let step = script.next(run); step !== undefined; step = script.next(run)) {
      await run.take(step);
    }
    await run.advance(1);
  }
}

const ISOLATE_N3 = [
  { kind: "cut", nodes: [1, 3] },
  { kind: "cut", nodes: [2, 3] },
] as const;

test("the playground replays recorded steps, either with exact timing or with other quorum sizes", async () => {
  const weak = await open({ r: 1, w: 1 });
  await play(weak, write(1), { kind: "cut", nodes: [1, 3] }, write(1), read(3));
  expect(lastVerdict(weak)?.kind).toBe("stale-read");

  const same = await open({ r: 1, w: 1 });
  await perform(same, new Script(weak.steps, { isExact: true }));
  expect(same.log.entries).toEqual(weak.log.entries);

  const strict = await open({ r: 2, w: 2 });
  await perform(strict, new Script(weak.steps, { isExact: false }));
  expect(strict.steps.map(({ step }) => step)).toEqual(weak.steps.map(({ step }) => step));
  expect(lastVerdict(strict)?.kind).toBe("fresh");
});

test("a playground read returns the latest write after R is raised from 1 to 3", async () => {
  const run = await open({ r: 1, w: 1 });
  await play(run, write(1), { kind: "cut", nodes: [1, 3] }, write(1));
  await play(run, { kind: "sizes", r: 3, w: 1 }, read(2));
  expect(lastVerdict(run)).toMatchObject({ kind: "fresh", tone: "good" });
});

test("if a read at R=W=1 returns the latest write, the playground says that this was not guaranteed", async () => {
  const run = await open({ r: 1, w: 1 });
  await play(run, write(1), ISOLATE_N3, write(1), read(1));
  expect(lastVerdict(run)?.sentence).toContain("not guaranteed");
});

test("a write's outcome is unknown if its coordinator dies before responding", async () => {
  const run = await open();
  await run.take(write(1));
  // The write is still in flight after 40 ms.
  await run.advance(40);
  await play(run, { kind: "kill", node: 1 });
  expect(lastVerdict(run)?.kind).toBe("unknown");
});

test("a request to a paused node times out, and one after the node resumes succeeds", async () => {
  const run = await open();
  await play(run, { kind: "pause", node: 2 }, read(2));
  expect(lastVerdict(run)).toMatchObject({ kind: "refused", title: "No response" });
  await play(run, { kind: "resume", node: 2 }, write(2));
  expect(lastVerdict(run)?.kind).toBe("stored");
});

test.each([
  ["lww", true],
  ["siblings", false],
  ["strong", false],
] as const)(
  "concurrent cart updates lose items only under last write wins (mode: %s, loses: %s)",
  async (mode, loses) => {
    const run = await open({ mode, habit: "cart" });
    await run.take({ kind: "crowd", isRunning: true });
    await run.advance(1_500);
    const kinds = run.log.entries.map(({ verdict }) => verdict?.kind);
    expect(run.ops.length).toBeGreaterThan(20);
    expect(kinds.includes("lost-update")).toBe(loses);
    // This verdict would mean that the cluster violated one of its guarantees.
    expect(kinds).not.toContain("broken-promise");
  },
);
