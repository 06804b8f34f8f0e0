import * as fc from "fast-check";
import { expect, test } from "vitest";
import { KvError } from "../../../../src/core/errors.ts";
import { runSchedule, schedules, simulate, type Step } from "../../../../src/testing/testing.ts";
import { Successes } from "../../../../src/testing/properties/successes.ts";

const OUTAGE = new KvError("unreachable", "no node responds");

test("runSchedule skips an impossible fault, reports failed operations, and ends all faults", () =>
  simulate({ seed: 1 }, async (cluster) => {
    const steps: Step<string>[] = [
      ["start", "a"],
      ["advanceTime", 500],
      ["cutPower", "n2", "n3"],
      ["pauseNode", "n2"],
      ["run", "b"],
    ];
    const results = await runSchedule(cluster, { steps }, async (value, index) => {
      await cluster
        .clientOf("n1")
        .put("k", value)
        .catch((cause: unknown) => Promise.reject(new Error("wrapped", { cause })));
      return index;
    });
    expect(results).toMatchObject([
      { operation: "a", ok: true, value: 0 },
      { operation: "b", ok: false, error: { message: "wrapped" } },
    ]);
    await cluster.client.put("k", "c", { w: "all" });
  }));

test("runSchedule throws what no fault can cause, and refuses steps that it would skip by mistake", () =>
  simulate({ seed: 1 }, async (cluster) => {
    const run = (step: unknown, perform = (): unknown => undefined) =>
      runSchedule(cluster, { steps: [step as Step<unknown>] }, perform);
    await expect(run(["start", 0], () => expect(1).toBe(2))).rejects.toThrow("expected 1 to be 2");
    await expect(
      run(["run", 0], () => cluster.client.get("k", { bucket: "typo" })),
    ).rejects.toMatchObject({ code: "bucket-not-found" });
    await expect(
      run(["run", 0], () => cluster.client.changesPage("default")),
    ).rejects.toMatchObject({ code: "changes-off" });
    await expect(run(["stopNode", "n4"])).rejects.toThrow(
      "names n4, but the cluster has n1, n2, n3",
    );
    await expect(run(["crash", "n1"])).rejects.toThrow("a step is a list that begins with");
  }));

test("several errors in one are a failed operation only if a fault can have caused each", () =>
  simulate({ seed: 1, nodes: 1 }, async (cluster) => {
    const run = (error: Error) =>
      runSchedule(cluster, { steps: [["run", 0]] }, () => Promise.reject(error));
    for (const join of [
      (other: Error) => new AggregateError([OUTAGE, other]),
      (other: Error) => new SuppressedError(OUTAGE, other),
    ]) {
      expect(await run(join(OUTAGE))).toMatchObject([{ ok: false }]);
      const bug = join(new RangeError("a bug"));
      await expect(run(bug)).rejects.toBe(bug);
    }
  }));

test.each(["loseRequests", "loseResponses"] as const)(
  "after %s and runSchedule, a subscriber catches up within a second",
  (fault) =>
    simulate({ seed: 1, buckets: { p: { changes: "on" } } }, async (cluster) => {
      const steps: Step<number>[] = [[fault], ["run", 0]];
      const first = cluster.client.changes("p").next();
      await runSchedule(cluster, { steps }, () => cluster.client.put("k", "1", { bucket: "p" }));
      await cluster.client.put("k", "2", { bucket: "p" });
      const begun = Date.now();
      await first;
      expect(Date.now() - begun).toBeLessThan(1_000);
    }),
);

test("a generated schedule without a success is skipped, unless an assertion fails", async () => {
  const arbitrary = schedules(fc, { operations: fc.nat(), faults: [], stepsMax: 1 });
  const [schedule = { steps: [] }] = await fc.sample(arbitrary, { seed: 1, numRuns: 1 });
  const run = (perform: () => unknown, check = (): void => {}) =>
    simulate({ seed: 1, nodes: 1 }, (cluster) =>
      runSchedule(cluster, schedule, perform).then(check),
    );
  const fail = () => Promise.reject(OUTAGE);
  await expect(run(fail)).rejects.toBeInstanceOf(fc.PreconditionFailure);
  await expect(run(fail, () => expect(1).toBe(2))).rejects.toThrow(
    /expected 1 to be 2.*and pass the same steps to runSchedule/s,
  );
  await run(() => "done");
});

test("a property fails when no operation of its first 30 schedules has succeeded", () => {
  const failed = [{ operation: 0, ok: false, error: OUTAGE }] as const;
  const [never, once] = [new Successes(() => {}), new Successes(() => {})];
  once.add([{ operation: 0, ok: true, value: 0 }]);
  for (let count = 1; count < 30; count++) for (const each of [never, once]) each.add(failed)();
  once.add(failed)();
  expect(never.add(failed)).toThrow(/proves nothing.*no node responds/);
});
