import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { beforeEach, expect, test } from "vitest";
import { PROJECT } from "../../support/project.ts";
import { run } from "../../support/processes/run.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const SCRIPT = join(PROJECT, "scripts/name-repository.mjs");
let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
  run("git", "init", "--quiet", folder);
});

/** The repository field of package.json after the script has run in a clone of `origin`. */
function repositoryAfterScript(origin: string, manifest: object = {}): unknown {
  writeFileSync(join(folder, "package.json"), JSON.stringify(manifest));
  run("git", "-C", folder, "remote", "add", "origin", origin);
  run("sh", "-c", `cd '${folder}' && '${process.execPath}' '${SCRIPT}'`);
  return JSON.parse(readFileSync(join(folder, "package.json"), "utf8")).repository;
}

test.each([
  "https://git.example/team/quorate",
  "https://user:secret@git.example/team/quorate.git",
  "git@git.example:team/quorate.git",
])(
  "name-repository.mjs writes the git origin %s to package.json, without credentials",
  (origin) => {
    expect(repositoryAfterScript(origin)).toEqual({
      type: "git",
      url: "git+https://git.example/team/quorate.git",
    });
  },
);

test("name-repository.mjs keeps an existing repository field", () => {
  expect(repositoryAfterScript("https://git.example/fork.git", { repository: "github:a/b" })).toBe(
    "github:a/b",
  );
});

test("name-repository.mjs ignores an origin that is a local path", () => {
  expect(repositoryAfterScript("/srv/git/quorate")).toBeUndefined();
});
