// A test that cannot start.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { FakeNode } from "../../support/fakes/fake-node.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

test.each([
  ["run --nodes 3", "cannot be combined with --endpoints"],
  ["run --faults kill", "need --nemesis, or --nodes"],
  ["run --nemesis dev", "needs a running `kv dev`"],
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
