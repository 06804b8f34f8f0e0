import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
  copyFileSync(join(PROJECT, "kv"), join(folder, "kv"));
});

/** What `kv` says in a folder without a build. */
function advice(): string {
  const { status, stderr } = spawnSync("sh", [join(folder, "kv"), "status"], { encoding: "utf8" });
  expect(status).toBe(1);
  return stderr;
}

test("in a checkout that was not built, kv says how to build it", () => {
  mkdirSync(join(folder, "scripts"));
  writeFileSync(join(folder, "scripts/setup.mjs"), "");
  expect(advice()).toContain(`(cd '${folder}' && npm run setup)`);
});

test("in an installed package that was not built, kv says how to reinstall it", () => {
  expect(advice()).toMatch(/Uninstall quorate, and install it again with --ignore-scripts=false/);
  expect(advice()).not.toContain("npm run");
});
