// Both variables name the users file that `kv user` edits, but `kv serve` also reads KV_USERS.
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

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
