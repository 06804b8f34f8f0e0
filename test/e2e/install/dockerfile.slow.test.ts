// CI has no container engine. Each stage of the Dockerfile runs in a folder that stands for /app, with the
// Node.js of this test instead of the base image's.
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, expect, test } from "vitest";
import { startCluster } from "../../support/processes/cluster.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { run } from "../../support/processes/run.ts";
import { PROJECT } from "../../support/project.ts";

/** Matches a RUN line with an absolute path. It is skipped, because it would change this machine outside /app. */
const OUTSIDE_APP = / \/\w/;

let scratch = "";
beforeEach(async () => {
  scratch = await mkdtemp(folderPrefix("test"));
});
afterEach(() => rm(scratch, { recursive: true }));

test.each([
  ["a checkout that was never built", checkout],
  ["the npm package", unpackedTarball],
])(
  "the Dockerfile's commands make a working node from %s, with umask 077",
  async (_name, source) => {
    const folder = source();
    run("chmod", "-R", "go=", folder);
    const app = await runStages(folder);
    // In the image, root owns the files and another user runs them.
    expect(run("find", app, "-mindepth", "1", "!", "-perm", "-o=r")).toBe("");
    expect(statSync(join(app, "kv")).mode & 0o777).toBe(0o755);
    expect(existsSync(join(app, "node_modules/typescript"))).toBe(false);
    expect(run(join(app, "kv"), "--version")).toBe(run(join(PROJECT, "kv"), "--version"));

    await using cluster = await startCluster({
      nodes: 1,
      main: () => join(app, "dist/kv/main.js"),
    });
    const { url } = cluster.node("n1");
    await fetch(`${url}/v1/kv/default/greeting`, { method: "PUT", body: "hello" });
    expect(await (await fetch(`${url}/v1/kv/default/greeting`)).text()).toBe("hello");
    for (const page of ["/", "/playground/"]) {
      expect(await (await fetch(url + page)).text()).toContain("<script");
    }
  },
);

function checkout(): string {
  const folder = join(scratch, "checkout");
  const files = run("git", "-C", PROJECT, "ls-files", "-z", "-co", "--exclude-standard");
  copyExisting(files.split("\0").filter(Boolean), PROJECT, folder);
  return folder;
}

function unpackedTarball(): string {
  const flags = ["--silent", "--ignore-scripts", "--pack-destination", scratch];
  run("tar", "-xzf", join(scratch, run("npm", "pack", ...flags, PROJECT).trim()), "-C", scratch);
  return join(scratch, "package");
}

/** @returns the folder of the last stage. */
async function runStages(source: string): Promise<string> {
  const context = join(scratch, "context");
  // .dockerignore is an allowlist: its `!` lines name the build context.
  const admitted = readFileSync(join(source, ".dockerignore"), "utf8").match(/(?<=^!).+/gm);
  copyExisting(admitted ?? [], source, context);

  let app = "";
  for (const line of readFileSync(join(source, "Dockerfile"), "utf8").split("\n")) {
    const [instruction, ...words] = line.split(" ");
    if (instruction === "FROM") {
      // `FROM base AS name`. The last stage has no name.
      app = join(scratch, words[2] ?? "image");
      mkdirSync(app);
    } else if (instruction === "COPY") {
      const stage = /^--from=(.+)/.exec(words[0] ?? "")?.[1];
      if (stage === undefined) copy(words, context, app);
      else copy(words.slice(1), join(scratch, stage), app);
    } else if (instruction === "RUN" && !OUTSIDE_APP.test(line)) {
      // `npm ci` in the project has left every package in npm's cache.
      const env = { ...process.env, npm_config_prefer_offline: "true" };
      await promisify(execFile)("sh", ["-c", `umask 022; ${words.join(" ")}`], { cwd: app, env });
    }
  }
  return app;
}

/** COPY: a folder's contents go to the target, a file goes into it, and a missing source is an error. */
function copy(words: readonly string[], from: string, app: string): void {
  const target = join(app, words.at(-1) ?? "");
  for (const word of words.slice(0, -1)) {
    const [start = "", end] = word.replace(/^\/app\//, "").split("*");
    const names =
      end === undefined
        ? [start]
        : readdirSync(from).filter((name) => name.startsWith(start) && name.endsWith(end));
    for (const path of names.map((name) => join(from, name))) {
      const to = statSync(path).isDirectory() ? target : join(target, basename(path));
      cpSync(path, to, { recursive: true, verbatimSymlinks: true });
    }
  }
}

function copyExisting(paths: readonly string[], from: string, to: string): void {
  for (const path of paths.filter((it) => existsSync(join(from, it)))) {
    cpSync(join(from, path), join(to, path), { recursive: true });
  }
}
