import { expect, test } from "vitest";
import { INTENTS_MAX } from "../../../../src/core/version/strong/intent-list.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { check, inLockOrder, Load, nodeOf, ROUND_TRIP_MS, spreadOut, timeOf } from "./load.ts";
import { add, openStrong, put, transact } from "./support.ts";

const [FIRST = "", SECOND = "", ...OWN] = inLockOrder(200);

/** The share of their earlier rate that checkers have from two to four seconds after a write of the checked key. */
async function regainedShare(seed: number): Promise<number> {
  const cluster = await spreadOut(await openStrong(), [FIRST, SECOND]);
  const rng = new SeededRng(seed);
  cluster.deliveryPolicy = () => [(ROUND_TRIP_MS - 1) / 2 + rng.fraction()];
  const queueing = new Load(cluster, 4, () => [check(FIRST), put(SECOND, "v")]);
  const others = new Load(cluster, 4, (client) => [check(FIRST), put(OWN[client] ?? "", "v")]);
  await cluster.time.advance(500);
  const before = await others.commitsIn(2_000);
  await cluster.run(transact(cluster.node(1), [put(FIRST, "2"), put(OWN[9] ?? "", "v")]));
  await cluster.time.advance(2_000);
  const after = await others.commitsIn(2_000);
  expect([...(await queueing.stop()), ...(await others.stop())]).toEqual([]);
  return after / before;
}

test.each([1, 2, 3])(
  "checkers of a key regain their rate after its write, although some queue for another key (seed %i)",
  async (seed) => {
    expect(await regainedShare(seed)).toBeGreaterThan(0.8);
  },
);

test("after one conflict, a transaction gets a checked key whose proposer is far away", async () => {
  const cluster = await openStrong();
  const [near, far] = [cluster.node(1), cluster.node(3)];
  const checked = OWN.find((key) => cluster.preferenceList(key)[0] === far.id) ?? "";
  const written = OWN.findLast((key) => cluster.preferenceList(key)[0] === near.id) ?? "";
  await cluster.untilFinalised();
  cluster.deliveryPolicy = ({ from, to }) => [from === far.id || to === far.id ? 40 : 1];
  await cluster.time.advance(5_000);
  const holder = transact(far, [put(checked, "v")]);
  await cluster.time.advance(100);
  const checker = transact(near, [check(checked), put(written, "v")]);
  expect(await timeOf(cluster, Promise.all([holder, checker]))).toBeLessThan(1_500);
});

test.each([
  { verb: "checks", use: check(SECOND) },
  { verb: "puts", use: put(SECOND, "5") },
])("a transaction that $verb a counter passes the tickets that wait for it", async ({ use }) => {
  const cluster = await spreadOut(await openStrong(), [FIRST, SECOND]);
  const tickets = Promise.allSettled(
    OWN.slice(0, INTENTS_MAX + 10).map((key, client) =>
      transact(nodeOf(cluster, client), [check(FIRST), add(SECOND, 1), put(key, "v")]),
    ),
  );
  await cluster.time.advance(5);
  const proposer = cluster.nodes.find(({ id }) => id === cluster.preferenceList(FIRST)[0]);
  const holder = transact(proposer ?? cluster.node(1), [put(FIRST, "2"), use]);
  expect(await timeOf(cluster, holder)).toBeLessThan(800);
  await cluster.run(tickets);
});
