// Access that was taken away stays away.
import { statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { startCluster } from "../../support/processes/cluster.ts";
import { run as runProgram } from "../../support/processes/run.ts";
import { kv } from "../../support/processes/shell.ts";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { exitWith, kvAt, printed, usersFile } from "./support.ts";

test("a bucket is removed only once no user is granted it, and a former operator only gets the named buckets", async () => {
  const { ada, file } = await usersFile();
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { initialUsers: file } });
  const n1 = cluster.node("n1");
  const run = kvAt(n1, ada);
  await printed(run("bucket create data"));
  const tenant = kvAt(n1, await printed(run("user add tenant --role operator")));
  expect(await run("user set tenant --role writer")).toMatchObject(exitWith(2, "--all-buckets"));
  await printed(run("user set tenant --role writer --buckets data"));
  expect(await tenant("get k")).toMatchObject({ exitCode: 7 });

  const refused = exitWith(4, "granted to 'tenant' in the cluster");
  expect(await run("bucket rm data --yes")).toMatchObject(refused);
  await printed(tenant("put k v -b data"));
  await printed(run("user set tenant --buckets default"));
  await printed(run("bucket rm data --yes"));
});

test("a grant in a users file keeps its bucket too", async () => {
  const { ada, file } = await usersFile();
  await kv(["user", "add", "tenant", "--role", "reader", "--buckets", "data", "--users", file]);
  await using cluster = await startCluster({ nodes: 1, nodeOptions: { users: file } });
  const run = kvAt(cluster.node("n1"), ada);
  await printed(run("bucket create data"));
  expect(await run("bucket rm data --yes")).toMatchObject(exitWith(4, "the users file of n1"));
});

test("a token makes the file that the shell has created for it private, but not a log", () => {
  const folder = temporaryFolder();
  const add = (name: string): string =>
    `"$1" user add ${name} --role reader --all-buckets -q --users users.json`;
  const script = `cd "$0" && umask 022 && ${add("a")} > token && date > log && ${add("b")} >> log`;
  runProgram("sh", "-c", script, folder, join(PROJECT, "kv"));
  const modes = ["token", "log"].map((name) => statSync(join(folder, name)).mode & 0o777);
  expect(modes).toEqual([0o600, 0o644]);
});
