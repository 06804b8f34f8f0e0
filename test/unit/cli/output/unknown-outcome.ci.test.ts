// Exit code 6 says that a write may have been applied, even though its last attempt was rejected.
import { expect, test } from "vitest";
import { FakeNode, problem } from "../../../support/fakes/fake-node.ts";
import { kv } from "../../../support/processes/shell.ts";

test.each([
  ["touch k --ttl 5", "key-not-found", 3],
  ["put k v --if-absent", "condition-unmet", 4],
  ["del k --if-match e", "condition-unmet", 4],
  ["incr k", "not-a-counter", 4],
  ["incr k --max 1", "counter-limit", 4],
] as const)("kv %s reports whether %s is definite", async (line, code, definiteExitCode) => {
  await using node = await FakeNode.open(
    () => problem(code, { value: 1 }),
    () => problem(code, { value: 1, outcome: "unknown" }),
  );
  const run = () => kv([...line.split(" "), "-q", "-e", node.url, "--timeout", "30000"]);
  const [definite, unknown] = [await run(), await run()];
  expect([definite.exitCode, unknown.exitCode]).toEqual([definiteExitCode, 6]);
  expect(definite.stderr).not.toContain("--write-id");
  expect(unknown.stderr).toContain(
    `add --write-id ${String(node.requests[1]?.headers["kv-write-id"])}`,
  );
});

test.each([
  ["quota-exceeded", 6],
  ["bucket-read-only", 6],
  ["forbidden", 7],
] as const)(
  "kv put reports that an attempt before %s may have been applied",
  async (code, exitCode) => {
    await using node = await FakeNode.open(
      () => problem(code),
      () => problem(code, { outcome: "unknown" }),
    );
    const run = () => kv(["put", "k", "v", "-q", "-e", node.url, "--timeout", "30000"]);
    expect((await run()).stderr).not.toContain("may have been applied");
    expect(await run()).toMatchObject({
      exitCode,
      stderr: expect.stringContaining("An earlier attempt of this write may have been applied"),
    });
  },
);
