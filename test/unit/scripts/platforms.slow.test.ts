// What scripts/setup.mjs and kv do on other systems and versions of Node.js. A preloaded module fakes both.
import { spawnSync, type SpawnSyncReturns } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import process from "node:process";
import { beforeEach, describe, expect, test } from "vitest";
import { PROJECT } from "../../support/project.ts";
import { KV_PATH } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

interface Machine {
  readonly node?: string;
  readonly platform?: string;
  readonly arch?: string;
}

interface Manifest {
  readonly engines?: { readonly node?: string };
  readonly scripts: Readonly<Record<string, string>>;
  readonly os?: readonly string[];
}

const readJson = (file: string): unknown => JSON.parse(readFileSync(join(PROJECT, file), "utf8"));
const { engines, scripts } = readJson("package.json") as Manifest;
const OLDEST = /^>=(\S+)/.exec(engines?.node ?? "")?.[1] ?? "";

function environmentOf(machine: Machine): NodeJS.ProcessEnv {
  const { node = "24.0.0", platform = "linux", arch = "x64" } = machine;
  const fake = `Object.defineProperty(process.versions, "node", { value: "${node}" });
    for (const [name, value] of Object.entries(${JSON.stringify({ version: `v${node}`, platform, arch })}))
      Object.defineProperty(process, name, { value });`;
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(fake)}`;
  return { ...process.env, NODE_OPTIONS };
}

describe("in a checkout", () => {
  let folder = "";
  beforeEach(() => {
    folder = temporaryFolder();
    cpSync(join(PROJECT, "scripts"), join(folder, "scripts"), { recursive: true });
    const tests = readdirSync(join(PROJECT, "test")).map((it) => `test/${it}`);
    for (const name of [
      "bin",
      "node_modules",
      "dist",
      "docs/reference",
      "src/pages",
      "bench",
      ...tests,
    ])
      mkdirSync(join(folder, name), { recursive: true });
    const manifests = ["package", "package-lock", "tsconfig", "tsconfig.build"].map(
      (it) => `${it}.json`,
    );
    for (const name of [...manifests, "docs/reference/client.md"])
      writeFileSync(join(folder, name), "{}");
    fakeNpm('echo "$1" >> calls');
  });

  function fakeNpm(script: string): void {
    writeFileSync(join(folder, "bin/npm"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }

  function runScript(name: string, machine: Machine): SpawnSyncReturns<string> {
    const PATH = join(folder, "bin") + delimiter + (process.env["PATH"] ?? "");
    const env = { ...environmentOf(machine), PATH };
    return spawnSync("sh", ["-c", scripts[name] ?? "false"], {
      cwd: folder,
      env,
      encoding: "utf8",
    });
  }

  function installations(): number {
    const file = join(folder, "calls");
    return existsSync(file) ? (readFileSync(file, "utf8").match(/^ci$/gm)?.length ?? 0) : 0;
  }

  test.each([
    ["prestart", { platform: "win32" }, "Install WSL"],
    ["pretest", { platform: "win32" }, "Install WSL"],
    ["prestart", { node: "20.18.0" }, `needs Node.js ${OLDEST} or newer; this is v20.18.0`],
    ["prestart", { node: "18.20.4" }, `needs Node.js ${OLDEST} or newer`],
    ["pretest", { node: OLDEST }, "need Node.js 20.19 or a later 20.x, or 22.12 or newer"],
    ["pretest", { node: "21.7.3" }, "this is v21.7.3"],
    ["pretest", { node: "22.11.0" }, "this is v22.11.0"],
  ])("%s on %o stops with the reason before it installs anything", (script, machine, reason) => {
    const { status, stderr } = runScript(script, machine);
    expect([status, stderr, installations()]).toEqual([1, expect.stringContaining(reason), 0]);
  });

  test.each([
    ["prestart", OLDEST],
    ["prestart", "21.0.0"],
    ["pretest", "20.19.0"],
    ["pretest", "22.12.0"],
    ["pretest", "23.0.0"],
  ])("%s succeeds on Node.js %s", (script, node) => {
    expect(runScript(script, { node })).toMatchObject({ status: 0 });
  });

  test("packages are installed again exactly when npm would choose other native bindings", () => {
    const machines = [
      { node: OLDEST },
      { node: "22.1.0" },
      { node: "22.12.0" },
      { node: "26.0.0" },
      { platform: "darwin" },
      { platform: "darwin", arch: "arm64" },
    ];
    const counts = machines.map((machine) => {
      expect(runScript("setup", machine)).toMatchObject({ status: 0 });
      return installations();
    });
    expect(counts).toEqual([1, 1, 2, 2, 3, 4]);
  });

  test("a step that dies without a message is named, and runs again next time", () => {
    fakeNpm("exit 7");
    const { status, stderr } = runScript("setup", {});
    expect([status, stderr]).toEqual([7, expect.stringMatching(/`npm ci .*` failed: exit code 7/)]);
    expect(runScript("setup", {}).status).toBe(7);
  });
});

test("every native binding in the lockfile accepts the versions that scripts/requirements.mjs allows for tests", () => {
  const { packages } = readJson("package-lock.json") as { packages: Record<string, Manifest> };
  const ranges = Object.values(packages)
    .flatMap((it) => (it.os === undefined ? [] : (it.engines?.node ?? [])))
    .filter((range) => !/^>= ?1?\d(\.|$)|^\^8\./.test(range));
  expect(new Set(ranges)).toEqual(new Set(["^20.19.0 || >=22.12.0"]));
});

test.each([
  [{ platform: "win32" }, 1, /^kv: Windows is not supported\. Install WSL .*\n$/],
  [
    { node: "20.18.0" },
    1,
    new RegExp(`^kv: Node.js ${OLDEST} or newer is needed; this is v20.18.0\n$`),
  ],
  [{ node: "20.9.9" }, 1, /or newer is needed/],
  [{ node: OLDEST }, 0, /^$/],
  [{ node: "21.0.0" }, 0, /^$/],
])("kv on %o exits with %i", (machine, exitCode, message) => {
  const env = environmentOf({ platform: process.platform, arch: process.arch, ...machine });
  const { status, stderr } = spawnSync(KV_PATH, ["--version"], { env, encoding: "utf8" });
  expect([status, stderr]).toEqual([exitCode, expect.stringMatching(message)]);
});
