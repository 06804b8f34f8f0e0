import { expect, test } from "vitest";
import { etagOf } from "../../../../src/core/version/etag.ts";
import { valueOf } from "../../../support/virtual/virtual-cluster.ts";
import { inLockOrder, nodeOf, timeOf } from "./load.ts";
import { add, dropSteps, openStrong, put, transact } from "./support.ts";

const KEYS = inLockOrder(41);
const [FIRST = "", HOT = "", LAST = ""] = [KEYS[0], KEYS[20], KEYS[40]];
const ORDERS = KEYS.filter((key) => key !== HOT);

test("39 losers of one version are rejected together, and store nothing", async () => {
  const cluster = await openStrong();
  const { version } = await cluster.run(cluster.node(1).put(HOT, "1"));
  const take = { ...put(HOT, "0"), condition: { ifMatch: [etagOf(version)] } };
  const ends = ORDERS.map((key, at) => transact(nodeOf(cluster, at), [take, put(key, "v")]));
  // One by one, their rejections alone would take 39 round trips of 2 ms.
  expect(await timeOf(cluster, Promise.allSettled(ends))).toBeLessThan(30);
  expect(ORDERS.filter((key) => cluster.node(1).register(key))).toHaveLength(1);
});

test.each([
  { verb: "put", use: put(HOT, "1"), latencyMs: 15 },
  { verb: "put", use: put(HOT, "1"), latencyMs: 50 },
  { verb: "increment", use: add(HOT, 1), latencyMs: 50 },
])(
  "of 40 transactions that $verb one key, none ends as unknown ($latencyMs ms apart)",
  async ({ use, latencyMs }) => {
    const cluster = await openStrong({ latencyMs });
    const outcomes = ORDERS.map((key, at) =>
      transact(nodeOf(cluster, at), [use, put(key, "v")]).then(
        () => "applied",
        (error) => error.outcome,
      ),
    );
    expect(await cluster.run(Promise.all(outcomes))).toContain("applied");
    expect(await Promise.all(outcomes)).not.toContain("unknown");
  },
);

test.each([
  { slow: "all nodes become", betweenMembersMs: 160, toCoordinatorMs: 160, earlier: 0 },
  { slow: "its coordinator is", betweenMembersMs: 1, toCoordinatorMs: 550, earlier: 1 },
])("a waiter does not abort a transaction because $slow slow", async (row) => {
  const cluster = await openStrong();
  const coordinator = await cluster.coordinator();
  cluster.deliveryPolicy = ({ from, to }) => [
    [from, to].includes(coordinator.id) ? row.toCoordinatorMs : row.betweenMembersMs,
  ];
  const long = { timeoutMs: 20_000 };
  if (row.earlier > 0) await cluster.run(transact(coordinator, [put(HOT, "1")], long));
  const holder = transact(coordinator, [put(FIRST, "holder"), put(LAST, "holder")], long);
  await cluster.time.advance(700);
  await cluster.run(Promise.all([holder, cluster.node(1).put(FIRST, "waiter", long)]));
  expect(valueOf(await cluster.run(cluster.node(1).get(FIRST)))).toBe("waiter");
});

test("a transaction that a waiter has aborted, and that has no time to start again, is not applied", async () => {
  const cluster = await openStrong();
  const coordinator = await cluster.coordinator();
  const operations = [put(FIRST, "holder"), put(LAST, "holder")];
  dropSteps(cluster, coordinator, "commit");
  const holder = transact(coordinator, operations, { timeoutMs: 3_800 }).catch(
    (error: unknown) => error,
  );
  await cluster.time.advance(1_500);
  await cluster.run(cluster.node(1).put(FIRST, "waiter"));
  cluster.deliveryPolicy = () => [1];
  expect(await cluster.run(holder)).toMatchObject({ code: "overloaded", outcome: "not-applied" });
});
