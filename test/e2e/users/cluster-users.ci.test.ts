import { readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { bearer, exitWith, kvAt, openStream, printed, statusOf, usersFile } from "./support.ts";

test("a removed user is refused by members, workers, coordinator-only nodes, and nodes that missed the removal", async () => {
  const { ada, file, shop } = await usersFile();
  await using cluster = await startCluster({
    nodes: 3,
    coordinators: 1,
    nodeOptions: { initialUsers: file, drainNoticeMs: "0" },
    nodeEnv: (id) => (id === "n2" ? { KV_WORKERS: "1" } : {}),
  });
  const [n1, n2, n3, c1] = [
    cluster.node("n1"),
    cluster.node("n2"),
    cluster.node("n3"),
    cluster.node("c1"),
  ];
  const run = kvAt(n1, ada);
  const text = async (path: string) =>
    (await fetch(`${n1.url}${path}`, { headers: bearer(ada) })).text();
  c1.start();
  await c1.waitReady();
  await printed(run("bucket set default --changes on"));
  await printed(run("put k v -w 3"));
  await eventually(async () => expect(await text("/v1/nodes")).toMatch(/"workers":\[\d/));

  const token = await printed(kvAt(c1, ada)("user add new --role reader --all-buckets"));
  for (const node of [n1, n2, n3, c1])
    expect([await statusOf(node, token), await statusOf(node, shop), await statusOf(node)]).toEqual(
      [200, 200, 401],
    );
  for (const path of ["/v1/users", "/v1/users/export"])
    expect(await statusOf(n1, shop, path)).toBe(403);

  const stream = await openStream(n2, shop);
  await n3.kill();
  await printed(run("user rm shop"));
  for (const node of [n1, n2, c1]) expect(await statusOf(node, shop)).toBe(401);
  await printed(run("put confidential v"));
  const events = await stream.text();
  expect(events).toContain("unauthenticated");
  expect(events).not.toContain("confidential");

  expect(n1.log()).toMatch(/"users-requested","user":"ada".*"user-removed","user":"shop"/);
  const shown = await Promise.all(
    ["/v1/nodes", "/v1/users", "/v1/debug/state", "/metrics"].map(text),
  );
  const hashes = (await readFile(file, "utf8")).match(/[0-9a-f]{64}/g) ?? [];
  expect(
    hashes.map((hash) => [...shown, n1.log(), n2.log(), c1.log()].join().includes(hash)),
  ).toEqual([false, false]);

  // n3 returns alone, with a configuration that still has the user. Only an operator gets its status.
  await Promise.all([c1.stop(), n1.stop(), n2.stop()]);
  n3.start();
  expect(await eventually(() => statusOf(n3, shop))).toBe(503);
  expect(await statusOf(n3, shop, "/metrics")).toBe(503);
  expect(await statusOf(n3, ada)).toBe(503);
  expect(await statusOf(n3, ada, "/v1/users/export")).toBe(503);
  expect(await statusOf(n3, ada, "/metrics")).toBe(200);
  expect((await kvAt(n3, ada)("status")).stdout.toString()).toMatch(/restart a node with --users/);

  // Its replacement has only the initial users, which include the removed one.
  await n3.kill();
  await rm(n3.data, { recursive: true });
  n3.start();
  expect(await eventually(() => statusOf(n3, shop, "/v1/cluster"))).toBe(503);
  expect(await statusOf(n3, ada, "/v1/cluster")).toBe(503);
  expect((await kvAt(n3, ada)("status")).stdout.toString()).toContain("Start the other members");
  n1.start();
  n2.start();
  const seen = new Set<number>();
  await eventually(async () => expect(seen.add(await statusOf(n3, shop))).toContain(401));
  expect(seen).not.toContain(200);
}, 180_000);

test("an open cluster gets its first users, keeps an operator, and has a way back in", async () => {
  const { ada, file, shop } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { drainNoticeMs: "0" } });
  const n1 = cluster.node("n1");
  const restart = async (...flags: string[]) => {
    await n1.stop();
    n1.start({ flags });
    await n1.waitReady();
  };
  const run = kvAt(n1, ada);
  await printed(run("bucket set default --changes on"));
  const [anonymous, withToken] = [await openStream(n1), await openStream(n1, shop)];
  expect(await run("user add a --role operator")).toMatchObject(exitWith(4, "--enable"));
  expect(await run("user add a --role writer --all-buckets --enable")).toMatchObject(
    exitWith(4, "no operator"),
  );
  await printed(run(`user import ${file} --enable`));
  await printed(run("put k v"));
  expect(await anonymous.text()).toContain("unauthenticated");
  let events = "";
  for await (const chunk of withToken.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    events += chunk;
    if (events.includes('"key":"k"')) break;
  }
  expect(events).toContain('"key":"k"');
  expect(await printed(run("user export"))).toBe((await readFile(file, "utf8")).trim());

  expect(await run("user rm ada")).toMatchObject(exitWith(4, "no operator"));
  expect(await run("user set ada --role writer --all-buckets")).toMatchObject(
    exitWith(4, "no operator"),
  );
  await printed(run("user add certified --role operator --no-token"));
  expect(await run("user rm ada")).toMatchObject(exitWith(4, "could log in"));
  expect(await run(`user import ${file}`)).toMatchObject(exitWith(4, "--replace"));
  const concurrent = ["a", "b", "c"].map((name) =>
    printed(run(`user add ${name} --role reader --all-buckets`)),
  );
  for (const token of await Promise.all(concurrent)) expect(await statusOf(n1, token)).toBe(200);

  const rescue = await usersFile();
  await restart("--users", rescue.file);
  const rescuer = kvAt(n1, rescue.ada);
  const renewed = await printed(rescuer("user set ada --new-token"));
  expect(await rescuer("user rm shop")).toMatchObject(exitWith(9, "apply on n1"));
  const status = await rescuer("status");
  expect(status.exitCode).toBe(9);
  expect(status.stdout.toString()).toContain("n1 uses a --users file");
  await restart("--allow-anonymous", "true");
  const statuses = [renewed, ada, rescue.ada, undefined].map((token) => statusOf(n1, token));
  expect(await Promise.all(statuses)).toEqual([200, 401, 401, 401]);

  await n1.stop();
  n1.start({ env: { KV_SECRET: undefined } });
  expect((await n1.ended()).code).toBe(2);
});

test("a node that has lost its users neither opens nor revives the initial ones", async () => {
  const { ada, file } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { drainNoticeMs: "0" } });
  const n1 = cluster.node("n1");
  const statusAfter = async (...flags: string[]) => {
    await n1.stop();
    n1.start({ flags });
    return eventually(() => statusOf(n1, ada, "/v1/users"));
  };
  await printed(kvAt(n1, ada)(`user import ${file} --enable`));
  await n1.stop();
  for (const name of await readdir(n1.data))
    if (name !== "authentication") await rm(join(n1.data, name), { recursive: true });
  expect(await statusAfter("--users", file)).toBe(200);
  expect(await statusAfter("--initial-users", file)).toBe(503);
  expect(await statusAfter()).toBe(503);
  expect((await kvAt(n1, ada)("status")).stdout.toString()).toContain("kv user import");
  await statusAfter("--users", file);
  await printed(kvAt(n1, ada)(`user import ${file}`));
  expect([await statusAfter(), await statusOf(n1)]).toEqual([200, 401]);
});

test("one node cannot give users to members that are open or accept peers without a secret", async () => {
  const { ada, file } = await usersFile();
  await using cluster = await startCluster({
    nodes: 1,
    coordinators: 1,
    nodeOptions: { drainNoticeMs: "0" },
  });
  const [n1, c1] = [cluster.node("n1"), cluster.node("c1")];
  const run = kvAt(c1, ada);
  c1.start({ flags: ["--initial-users", file] });
  await eventually(async () => expect(c1.log()).toContain("the initial users"));
  expect(await run("user add a --role reader --all-buckets")).toMatchObject(
    exitWith(4, "--enable"),
  );
  expect(await statusOf(n1)).toBe(404);
  await n1.stop();
  n1.start({ flags: ["--secret-former", "none"] });
  await eventually(async () =>
    expect(await run("user add a --role reader --all-buckets --enable")).toMatchObject(
      exitWith(4, "peer port of n1"),
    ),
  );
});
