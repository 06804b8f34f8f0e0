// The headline of the console's health page. The second argument of `abilitiesOf` says whether any node accepts
// requests.
// `ready(id)` and `DOWN` are the reports of a healthy and an unreachable node.
import { expect, test } from "vitest";
import type { BucketEffect } from "../../../../../src/health/report.ts";
import { abilitiesOf } from "../../../../../src/pages/console/health/verdict/abilities.ts";
import { healthOf, verdictOf } from "../../../../../src/pages/console/health/verdict/verdict.ts";
import { DOWN, ready } from "./reports.ts";

/** A bucket with this many of its 256 partitions unreadable and unwritable. */
function effect(bucket: string, unreadable: number, unwritable: number): BucketEffect {
  return { bucket, n: 3, r: 2, w: 2, partitions: 256, unreadable, unwritable, lost: 0 };
}

test.for([
  [[effect("a", 0, 0)], "Clients can read and write all keys."],
  [[effect("a", 0, 12)], "Clients can read all keys and write only some keys."],
  [[effect("a", 0, 256)], "Clients can read all keys and write no keys."],
  [[effect("a", 256, 256)], "Clients cannot read or write."],
  [[effect("a", 0, 0), effect("b", 1, 1)], "Clients can read and write only some keys."],
] as const)("the health page summarises the bucket availability %j as: %s", ([effects, text]) => {
  const abilities = abilitiesOf(effects, true);
  expect(abilities?.text).toBe(text);
});

test("a full bucket counts against the write gauge, and is named as an exception", () => {
  const restrictions = [{ bucket: "b", cause: "quota-full" }] as const;
  expect(abilitiesOf([effect("a", 0, 0), effect("b", 0, 0)], true, restrictions)).toMatchObject({
    reads: 1,
    writes: 0.5,
    text: "Clients can read and write all keys, except that bucket 'b' has reached its quota and rejects writes that add data.",
  });
});

test("the health page groups buckets with the same problem, most severe first", () => {
  const effects = [effect("a", 0, 9), effect("b", 5, 9), effect("c", 0, 0), effect("d", 0, 9)];
  const troubles = abilitiesOf(effects, true)?.troubles;
  expect(troubles?.map(({ buckets }) => buckets)).toEqual([["b"], ["a", "d"]]);
});

test("the health page reports reads and writes as unavailable if no node accepts requests", () => {
  expect(abilitiesOf([effect("a", 0, 0)], false)).toMatchObject({ reads: 0, writes: 0 });
});

test("the health page rates a problem as 'bad' if it affects clients, and otherwise as 'warn'", () => {
  const health = healthOf({ node: "n1", nodes: [ready("n1"), ready("n2"), DOWN], dev: null });
  expect(health.problems).toHaveLength(1);
  const toneWith = (...effects: BucketEffect[]) => verdictOf(health, abilitiesOf(effects, true));
  expect(toneWith(effect("a", 0, 0))).toEqual({ tone: "warn", text: "1 problem" });
  expect(toneWith(effect("a", 0, 1)).tone).toBe("bad");
  const healthy = healthOf({ node: "n1", nodes: [ready("n1"), ready("n2")], dev: null });
  expect(verdictOf(healthy).text).toBe("Healthy");
});
