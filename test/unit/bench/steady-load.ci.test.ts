// The load of the benchmarks `members`, `upgrade` and `soak`, against a store of one key that misbehaves on demand.
import { performance } from "node:perf_hooks";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Application, Found } from "../../../bench/steady/application.ts";
import { RecordedKey } from "../../../bench/steady/key.ts";
import { isSound, SteadyLoad, type Verified } from "../../../bench/steady/steady-load.ts";
import type { Mode } from "../../../src/core/buckets/bucket.ts";
import { processHealth } from "../../support/checkers/process-health.ts";
import { valueOf } from "../../../src/test-bench/workload/value.ts";

const ABSENT: Found = { values: [] };
const VALUE_BYTES = 20;

/** What a read returns, given the two latest versions. */
type Respond = (last: Found, previous: Found) => Found;

async function verifyWith(
  mode: Mode,
  respond: Respond,
  { attempts = 1, log = "" } = {},
): Promise<Verified> {
  const versions: Found[] = [];
  let current: Respond = (last) => last;
  const application: Application = {
    get: async () => current(versions.at(-1) ?? ABSENT, versions.at(-2) ?? ABSENT),
    async put(_, { body }) {
      const timestamp = versions.length + 1;
      const version = { etag: `"${timestamp}-a"`, context: `context ${timestamp}` };
      versions.push({ ...version, values: [{ body, timestamp }] });
      return { ...version, attempts };
    },
  };
  const keys = [new RecordedKey({ bucket: "b", name: "k" }, { mode, valueBytes: VALUE_BYTES })];
  const health = () => processHealth([{ node: "n1", exits: [], log: [log] }]);
  const load = new SteadyLoad({ rate: 1e-6, keys }, { application, health });
  onTestFinished(() => load.stop());
  for (let round = 0; round < 3; round++) {
    await load.readAll();
    await load.fill();
  }
  current = respond;
  return load.verify();
}

const withBody =
  (edit: (body: Uint8Array) => Uint8Array): Respond =>
  (last) => ({ ...last, values: last.values.map(({ body }) => ({ body: edit(body) })) });

describe.each(["lww", "siblings", "strong"] as const)("in a bucket of mode %s", (mode) => {
  const lost = mode === "siblings" ? "lost-siblings" : "regular";

  test.each([1, 2])("a correct store passes if writes take %i attempts", async (attempts) => {
    expect(await verifyWith(mode, (last) => last, { attempts })).toSatisfy(isSound);
  });

  test.each<[string, Respond, string, number]>([
    ["a lost write", (_, previous) => previous, lost, 1],
    ["a lost write that was retried", (_, previous) => previous, lost, 2],
    ["a lost key", () => ABSENT, lost, 1],
    ["a value that nobody wrote", withBody(() => valueOf("999", VALUE_BYTES)), "unwritten", 1],
    ["a truncated value", withBody((body) => body.subarray(0, -1)), "damaged", 1],
    [
      "a changed byte",
      withBody((body) => body.map((it, at) => (at === 9 ? ~it : it))),
      "damaged",
      1,
    ],
    ["a superseded sibling", (a, b) => ({ values: [...a.values, ...b.values] }), "one writer", 1],
  ])("%s is reported", async (_, respond, failure, attempts) => {
    const { failures, missing } = await verifyWith(mode, respond, { attempts });
    expect(Object.keys(failures).join()).toContain(failure);
    expect(missing).toBe(1);
  });
});

test("a bug in a node's log is reported", async () => {
  const { failures } = await verifyWith("lww", (last) => last, { log: '{"msg":"bug"}' });
  expect(failures).toEqual({ "crashes or logged bugs (process-health)": 1 });
});

test("a load that is 10 s behind fails, and sends no more until the next step", async () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const waiting: (() => void)[] = [];
  let isStalled = true;
  const refuse = async (): Promise<never> => {
    if (isStalled) await new Promise<void>((resolve) => waiting.push(resolve));
    throw new Error("timed out");
  };
  const keys = [new RecordedKey({ bucket: "b", name: "k" }, { mode: "lww", valueBytes: 1 })];
  const modules = { application: { get: refuse, put: refuse }, health: () => processHealth([]) };
  const load = new SteadyLoad({ rate: 2, keys }, modules);
  onTestFinished(() => load.stop());

  now.mockReturnValue(60_000);
  await vi.waitUntil(() => waiting.length > 1, { timeout: 30_000 });
  isStalled = false;
  for (const respond of waiting) respond();
  expect(waiting).toHaveLength(20);
  expect(Object.keys((await load.verify()).failures).join()).toContain("fell 10 s behind");

  load.reset();
  isStalled = true;
  now.mockReturnValue(62_000);
  await vi.waitUntil(() => waiting.length > 20, { timeout: 30_000 });
  for (const respond of waiting) respond();
});
