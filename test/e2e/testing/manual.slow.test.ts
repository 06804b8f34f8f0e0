// Runs the examples of docs/build/testing.md, as they are and with fake timers installed before their imports.
import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { PROJECT } from "../../support/project.ts";
import { programFolder } from "../install/snippets.ts";

/** @returns the report of a vitest run in the folder */
async function runVitest(folder: string, setup: string): Promise<string> {
  await writeFile(join(folder, "setup.mjs"), setup);
  // A checkout's `quorate` is not in node_modules, where vitest would leave it untransformed.
  const server = "{ deps: { external: [/dist\\/(client|testing)/] } }";
  const config = `export default { test: { globals: true, setupFiles: "setup.mjs", testTimeout: 60000, hookTimeout: 60000, server: ${server} } };`;
  await writeFile(join(folder, "vitest.config.mjs"), config);
  const vitest = join(PROJECT, "node_modules/.bin/vitest");
  const env = { PATH: process.env["PATH"], NO_COLOR: "1" };
  return (await promisify(execFile)(vitest, ["run"], { cwd: folder, env })).stdout;
}

test.each(["", "vi.useFakeTimers();"])(
  "the manual's examples pass, after the set-up '%s'",
  async (setup) => {
    const page = await readFile(join(PROJECT, "docs/build/testing.md"), "utf8");
    const [forVitest = "", forJest = ""] = [...page.matchAll(/^```js\n(.*?)^```$/gms)].map(
      ([, code]) => code,
    );
    await using folder = await programFolder();
    await writeFile(join(folder.path, "vitest.test.mjs"), forVitest);
    // Jest is no dependency of the project. vitest has the same globals, and provides `require` too.
    await writeFile(join(folder.path, "jest.test.js"), forJest);
    expect(await runVitest(folder.path, setup)).toMatch(/Tests +3 passed \(3\)/);
  },
);

test("the shop's tests pass with the command of its README", async () => {
  const read = (file: string) => readFile(join(PROJECT, "examples/shop", file), "utf8");
  const [, command = "false"] = /^(npx .*)$/m.exec(await read("README.md")) ?? [];
  const env = { PATH: process.env["PATH"], NO_COLOR: "1" };
  const patient = `${command} --testTimeout 60000 --hookTimeout 60000`;
  const { stdout } = await promisify(execFile)("sh", ["-c", patient], { cwd: PROJECT, env });
  expect(stdout).toMatch(/Tests +3 passed \(3\)/);
});
