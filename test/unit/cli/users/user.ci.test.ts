// Both variables name the users file that `kv user` edits, but `kv serve` also reads KV_USERS.
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { parseUsers } from "../../../../src/core/access/users.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
});

const WARNING =
  /KV_USERS also makes each `kv serve` in this shell require authentication; KV_USERS_FILE does not/;

test("kv user add prefers KV_USERS_FILE to KV_USERS, and warns that KV_USERS also enables authentication in kv serve", async () => {
  const add = (env: Readonly<Record<string, string>>) =>
    kv(["user", "add", "ada", "--role", "reader", "--all-buckets"], { env });
  const serverEnv = { KV_USERS: join(folder, "nodes.json") };
  const own = await add({ ...serverEnv, KV_USERS_FILE: join(folder, "own.json") });
  expect(own).toMatchObject({ exitCode: 0, stderr: expect.not.stringMatching(WARNING) as string });
  expect(await readdir(folder)).toEqual(["own.json"]);
  const shared = await add(serverEnv);
  expect(shared).toMatchObject({ exitCode: 0, stderr: expect.stringMatching(WARNING) as string });
  expect(await readdir(folder)).toEqual(["nodes.json", "own.json"]);
});

test("kv user set changes only the given properties, and never the token", async () => {
  const env = { KV_USERS_FILE: join(folder, "users.json") };
  const run = async (line: string) => (await kv(["user", ...line.split(" ")], { env })).exitCode;
  const stored = async () => parseUsers(await readFile(env.KV_USERS_FILE, "utf8")).get("ada");
  await run("add ada --role reader --buckets a --requests-per-second 5");
  let user = await stored();
  for (const [flags, change] of [
    ["--buckets b,c", { grants: ["read:b", "read:c"] }],
    ["--role writer", { role: "writer", grants: ["write:b", "write:c"] }],
    ["--requests-per-second none", { requestsPerSecond: undefined }],
    ["--add-grant read:d/p/ --remove-grant write:b", { grants: ["write:c", "read:d/p/"] }],
    [
      "--grant read:d/p --grant read:e/s: --yes",
      { role: "reader", grants: ["read:d/p", "read:e/s:"] },
    ],
    ["--remove-grant read:e/s:", { grants: ["read:d/p"] }],
    ["--role writer --all-buckets", { role: "writer", grants: undefined }],
    ["--buckets=", { grants: [] }],
    ["--role operator", { role: "operator", grants: undefined }],
  ] as const) {
    const expected = { ...user, ...change };
    expect(await run(`set ada ${flags}`)).toBe(0);
    user = await stored();
    expect(user).toEqual(expected);
  }
  for (const line of ["set ada", "set ada --buckets a", "set ada --buckets a --all-buckets"])
    expect(await run(line), line).toBe(2);
});

test.each([
  ["add b --role writer", "add --buckets or --all-buckets"],
  ["add b", "with --grant or --role"],
  ["add b --buckets x", "needs --role"],
  ["add b --grant read:x --role writer", "--grant cannot be combined with --role"],
  ["add b --grant write:carts/acme", "also covers the keys of 'carts/acme-other/'"],
  ["add b --grant write:carts/acme/*", "has no wildcard"],
  ["add b --grant write:carts/ --yes", "its prefix is empty"],
  ["add b --grant read:x/a/,write:y/a/", "repeat the option"],
  ["set a --role writer", "add --buckets or --all-buckets"],
  ["set none --role reader", "add --buckets or --all-buckets"],
  ["set a --buckets y", "needs --role"],
  ["set a --remove-grant write:carts/b/", "has no grant 'write:carts/b/'"],
  ["check a carts/a/1", "read:BUCKET/KEY"],
])("kv user %s changes nothing: %s", async (line, message) => {
  const env = { KV_USERS_FILE: join(folder, "users.json") };
  const run = (words: string) => kv(["user", ...words.split(" ")], { env });
  await run("add a --grant read:x --grant write:carts/a/");
  await run("add none --role writer --buckets=");
  const before = await readFile(env.KV_USERS_FILE, "utf8");
  expect(await run(line)).toMatchObject({
    exitCode: 2,
    stderr: expect.stringContaining(message) as string,
  });
  expect(await readFile(env.KV_USERS_FILE, "utf8")).toBe(before);
});
