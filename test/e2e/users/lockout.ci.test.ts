import { Writable } from "node:stream";
import { afterAll, beforeAll, expect, test } from "vitest";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../../../src/cli/program.ts";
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
  await printed(kvAt(n1, ada)("user add shop --role writer"));
  const other = await usersFile();
  const { stderr } = await kvAt(n1, ada)(`user import ${other.file} --replace`);
  expect(await statusOf(n1, ada, "/v1/users")).toBe(200);
  expect(await statusOf(n1, other.shop)).toBe(404);
  expect(stderr).toMatch(/kept 'ada'.*no longer work:.* shop/s);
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
