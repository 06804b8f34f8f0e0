// Runs before `npm publish` and sets the package's repository, which npm uses to resolve the
// README's links. The sources do not name their repository, so the URL that they were cloned from
// is used.
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";

/** Matches `https://HOST/PATH` and `git@HOST:PATH`. The part before HOST may contain a password. */
const PUBLIC = /^(?:https:\/\/(?:[^/@]*@)?|(?:ssh:\/\/)?git@)([^/:]+)[/:](.+?)(?:\.git)?$/;

const manifest = JSON.parse(readFileSync("package.json", "utf8"));
if (manifest.repository === undefined) {
  const { stdout } = spawnSync("git", ["remote", "get-url", "origin"], { encoding: "utf8" });
  const [, host, path] = PUBLIC.exec(stdout?.trim() ?? "") ?? [];
  if (host === undefined) {
    console.error(
      "package.json names no repository: the README's links will not work on npm's page",
    );
    process.exit();
  }
  manifest.repository = { type: "git", url: `git+https://${host}/${path}.git` };
  writeFileSync("package.json", `${JSON.stringify(manifest, null, 2)}\n`);
  console.error(`package.json now names its repository, ${manifest.repository.url}: commit that`);
}
