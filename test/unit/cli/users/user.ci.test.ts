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
    kv(["user", "add", "ada", "--role", "reader"], { env });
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
    ["--buckets b,c", { buckets: new Set(["b", "c"]) }],
    ["--role writer", { role: "writer" }],
    ["--requests-per-second none", { requestsPerSecond: undefined }],
    ["--all-buckets", { buckets: undefined }],
    ["--buckets=", { buckets: new Set() }],
    ["--role operator", { role: "operator", buckets: undefined }],
  ] as const) {
    const expected = { ...user, ...change };
    expect(await run(`set ada ${flags}`)).toBe(0);
    user = await stored();
    expect(user).toEqual(expected);
  }
  for (const line of ["set ada", "set ada --buckets a", "set ada --buckets a --all-buckets"])
    expect(await run(line), line).toBe(2);
});
