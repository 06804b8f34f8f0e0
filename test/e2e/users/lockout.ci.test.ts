import { Writable } from "node:stream";
import { afterAll, beforeAll, expect, test } from "vitest";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../../../src/cli/program.ts";
import { hashOfToken } from "../../../src/client/user-admin.ts";
import { eventually } from "../../support/eventually.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { idleShell, kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { exitWith, kvAt, printed, statusOf, usersFile } from "./support.ts";

const cluster = await startCluster({ nodes: 1, nodeOptions: { drainNoticeMs: "0" } });
const n1 = cluster.node("n1");
let ada = "";
afterAll(() => cluster.stop());
beforeAll(async () => {
  ada = await printed(kv(["user", "add", "ada", "--role", "operator", "--enable", "-e", n1.url]));
});

test("an empty token file is named", async () => {
  expect(await kvAt(n1, "")("user ls")).toMatchObject(exitWith(2, "/token is empty"));
});

test("a grant on an unknown bucket gets a warning", async () => {
  const added = await kvAt(n1, ada)("user add typo --role reader --buckets default,crats");
  expect(added).toMatchObject(exitWith(0, "do not exist yet: crats"));
});

test("an import keeps its caller, and names the tokens that it revokes", async () => {
  await printed(kvAt(n1, ada)("user add shop --role writer --all-buckets"));
  const other = await usersFile();
  const { stderr } = await kvAt(n1, ada)(`user import ${other.file} --replace`);
  expect(await statusOf(n1, ada, "/v1/users")).toBe(200);
  expect(await statusOf(n1, other.shop)).toBe(404);
  expect(stderr).toMatch(/kept 'ada'.*no longer work:.* shop/s);
});

test.each(["ada", "renamed"])(
  "an import does not demote its caller, under the name %s",
  async (name) => {
    const file = join(temporaryFolder(), "users.json");
    const users = {
      [name]: { role: "reader", tokenSha256: hashOfToken(ada) },
      lost: { role: "operator", tokenSha256: hashOfToken("lost") },
    };
    writeFileSync(file, JSON.stringify({ users }));
    expect(await kvAt(n1, ada)(`user import ${file} --replace`)).toMatchObject(
      exitWith(0, "kept 'ada'"),
    );
    expect(await statusOf(n1, ada, "/v1/users")).toBe(200);
  },
);

test.each(["rm NAME", "set NAME --role writer --all-buckets"])(
  "an operator who runs %s on itself is told who is left",
  async (line) => {
    const token = await printed(kvAt(n1, ada)("user add leaver --role operator"));
    const result = await kvAt(n1, token)(`user ${line.replace("NAME", "leaver")}`);
    expect(result).toMatchObject(
      exitWith(0, "can no longer manage the cluster; its operators are:"),
    );
  },
);

test("a file that names a user twice gets a warning from kv and from a node", async () => {
  const file = join(temporaryFolder(), "users.json");
  const operator = JSON.stringify({ role: "operator", tokenSha256: hashOfToken(ada) });
  writeFileSync(file, `{"users": {"ada": {"role": "reader"}, "ada": ${operator}}}`);
  const warning = "the user 'ada' appears more than once";
  for (const line of [`user import ${file} --replace`, `user ls --users ${file}`])
    expect(await kvAt(n1, ada)(line)).toMatchObject(exitWith(0, warning));
  for (const option of ["users", "initialUsers"]) {
    await using other = await startCluster({
      nodes: 1,
      nodeOptions: { [option]: file, drainNoticeMs: "0" },
    });
    await eventually(() => expect(other.node("n1").log()).toContain(warning));
  }
});

test("a token for a users file that cannot be printed is a failure", async () => {
  const error = Object.assign(new Error("EPIPE"), { code: "EPIPE", syscall: "write" });
  const stdout = new Writable({ write: (_data, _encoding, done) => done(error) });
  stdout.on("error", () => {});
  const argv = ["user", "set", "ada", "--new-token", "--users", (await usersFile()).file];
  expect(await run(argv, { ...idleShell(), stdout })).toBe(1);
});

test.each(["EPIPE", "ENOSPC"])(
  "a token that cannot be printed (%s) replaces none",
  async (code) => {
    const file = join(temporaryFolder(), "token");
    writeFileSync(file, ada);
    const error = Object.assign(new Error(code), { code, syscall: "write" });
    const stdout = new Writable({ write: (_data, _encoding, done) => done(error) });
    stdout.on("error", () => {});
    const argv = ["user", "set", "ada", "--new-token", "-e", n1.url, "--token-file", file];
    expect(await run(argv, { ...idleShell(), stdout })).toBe(1);
    expect(await statusOf(n1, ada, "/v1/users")).toBe(200);
  },
);
