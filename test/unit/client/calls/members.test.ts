// A plan is a set of membership or replication changes that the cluster applies in one rebalance.
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response. "reset" drops the connection after the request arrives.
// `recordedSleeps` records backoffs instead of waiting.
import { expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { FakeNode, problem } from "../../../support/fakes/fake-node.ts";
import { errorOf, recordedSleeps } from "../support.ts";

const LIST = { documentVersion: 3, epoch: 2, members: [], transfer: { stage: "planned" } };

test("client.admin lists, adds and removes members, and retries a change after a connection reset", async () => {
  await using node = await FakeNode.open(
    () => "reset",
    () => ({ status: 200, body: JSON.stringify(LIST) }),
  );
  const client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
  expect(await client.admin.addMember("n4", { address: "h4:7180", zone: "a" })).toEqual(LIST);
  expect(await client.admin.removeMember("n4")).toEqual(LIST);
  expect(await client.admin.members()).toEqual(LIST);
  await client.close();
  expect(node.requests.map(({ method, path, body }) => [method, path, body.toString()])).toEqual([
    ["PUT", "/v1/members/n4", '{"address":"h4:7180","zone":"a"}'],
    ["PUT", "/v1/members/n4", '{"address":"h4:7180","zone":"a"}'],
    ["DELETE", "/v1/members/n4", ""],
    ["GET", "/v1/members", ""],
  ]);
});

test("a rejected membership change is not-applied, and one without a response has an unknown outcome", async () => {
  await using node = await FakeNode.open(
    () => problem("members-refused"),
    () => "reset",
  );
  const client = new KvClient({ endpoints: [node.url], attemptsMax: 4 }, recordedSleeps().modules);
  expect(await errorOf(client.admin.removeMember("n3"))).toMatchObject({
    code: "members-refused",
    outcome: "not-applied",
  });
  expect(await errorOf(client.admin.removeMember("n3"))).toMatchObject({
    code: "change-unknown",
    outcome: "unknown",
  });
  // A member id must be lower case.
  expect((await errorOf(client.admin.removeMember("No"))).code).toBe("option-invalid");
  await client.close();
});

test("client.admin sends the requests to get, apply and cancel a rebalance plan, and to remove a dead member", async () => {
  const status = { documentVersion: 3, epoch: 2, members: [], plan: null };
  await using node = await FakeNode.open(() => ({ status: 200, body: JSON.stringify(status) }));
  const client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
  expect(await client.admin.plan()).toEqual(status);
  expect(await client.admin.makePlan({ leave: ["n1"], sizes: { b: { n: 5 } } })).toEqual(status);
  expect(await client.admin.cancelPlan()).toEqual(status);
  await client.admin.removeMember("n4", { dead: true });
  await client.admin.removeMember("n4", { dead: true, acceptDataLoss: true });
  await expect(client.admin.makePlan("n1" as never)).rejects.toThrow("a plan must be an object");
  await client.close();
  const sent = node.requests.map(({ method, path, search, body }) => [
    method,
    path + search.replace(/[?&]timeout=\d+/, ""),
    body.toString(),
  ]);
  expect(sent).toEqual([
    ["GET", "/v1/plan", ""],
    ["POST", "/v1/plan", '{"leave":["n1"],"sizes":{"b":{"n":5}}}'],
    ["DELETE", "/v1/plan", ""],
    ["DELETE", "/v1/members/n4?dead=true", ""],
    ["DELETE", "/v1/members/n4?dead=true&acceptDataLoss=true", ""],
  ]);
});

test("admin.makePlan() fails with an unknown outcome if its response is lost, unless it is a dry run", async () => {
  await using node = await FakeNode.open(() => "reset");
  const client = new KvClient({ endpoints: [node.url] }, recordedSleeps().modules);
  const leave = ["n1"];
  expect(await errorOf(client.admin.makePlan({ leave }))).toMatchObject({
    code: "change-unknown",
    outcome: "unknown",
  });
  expect((await errorOf(client.admin.makePlan({ leave, dryRun: true }))).outcome).toBe(
    "not-applied",
  );
  await client.close();
});

test.for(["dead", "acceptDataLoss"])(
  "removeMember never takes %s: 'false' for true",
  async (name) => {
    await using node = await FakeNode.open(() => ({ status: 200, body: JSON.stringify(LIST) }));
    await using client = new KvClient({ endpoints: [node.url] });
    const remove = (value: unknown) => client.admin.removeMember("n4", { [name]: value });
    const negatives = ["false", "0", "no", "Off", "n\n", " ", "null", "undefined"];
    for (const value of [
      ...negatives,
      "flase",
      "never",
      "n3",
      -1,
      [],
      {},
      () => false,
      Promise.resolve(false),
    ])
      await expect(remove(value)).rejects.toThrow(TypeError);
    expect(node.requests).toEqual([]);
    for (const value of [true, 1, "true", "1", "YES", "n4", ["n4"], false, 0, "", null]) {
      await remove(value);
      expect(node.requests.at(-1)?.query.get(name)).toBe(value ? "true" : null);
    }
  },
);
