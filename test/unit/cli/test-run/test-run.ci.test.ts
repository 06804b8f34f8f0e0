// A test that cannot start.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { FakeNode } from "../../../support/fakes/fake-node.ts";
import { kv } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

test.each([
  ["run --nodes 3", "cannot be combined with --endpoints"],
  ["run --port 9000", "--port needs --nodes"],
  ["run --faults kill", "need --nemesis, or --nodes"],
  ["run --nemesis dev", "needs a running `kv dev`"],
  [
    "run --faults kill,power-all",
    "needs root and loop devices. In a checkout of Quorate, use `npm run jepsen",
  ],
  ["run", "127.0.0.1"],
  ["matrix", "--endpoints needs --nemesis FILE"],
])(
  "kv test %s replaces an earlier JUnit file with the reason why it cannot start",
  async (line, reason) => {
    await using node = await FakeNode.open(() => "reset");
    const junit = join(temporaryFolder(), "junit.xml");
    writeFileSync(junit, "<testsuites/>");
    const { exitCode, stderr } = await kv([
      "test",
      ...line.split(" "),
      "-e",
      node.url,
      "--junit",
      junit,
    ]);
    expect(exitCode).not.toBe(0);
    expect(stderr).toContain(reason);
    const xml = readFileSync(junit, "utf8");
    expect(xml).toContain('tests="1" failures="0" errors="1"');
    expect(xml).toContain(reason);
  },
);

test.each(["--nodes 3 --w 1", "--nodes 3 --n 1", "--nodes 1"])(
  "kv test run %s refuses to wipe a disk that may hold the only copy",
  async (flags) => {
    const { exitCode, stderr } = await kv(["test", "run", "--faults", "wipe", ...flags.split(" ")]);
    expect(exitCode).toBe(2);
    expect(stderr).toContain("--faults wipe needs W of 2 or more");
  },
);

test("kv test run --port names a port that is in use", async () => {
  await using node = await FakeNode.open(() => "reset");
  const { port } = new URL(node.url);
  const { exitCode, stderr } = await kv(["test", "run", "--nodes", "1", "--port", port]);
  expect(exitCode).toBe(1);
  expect(stderr).toContain(`cannot listen on port ${port}`);
});
