// `kv del` for many keys. Exit codes: 2 usage error, 4 conflict, 6 outcome unknown, 130 interrupted.
import { expect, test } from "vitest";
import { Interrupted } from "../../../../../src/cli/exit-code.ts";
import { withBatchSupport } from "../../../../support/fakes/fake-batch.ts";
import { FakeNode, found, problem, type Behaviour } from "../../../../support/fakes/fake-node.ts";
import { kv } from "../../../../support/processes/shell.ts";

/** A node with the keys "a" and "b". */
function openNode(onDelete: Behaviour): Promise<FakeNode> {
  const bucket = { mode: "lww", n: 3, r: 2, w: 2 };
  const page = { keys: [{ key: "a" }, { key: "b" }], cursor: null };
  return FakeNode.open(
    withBatchSupport((request) => {
      if (request.method === "DELETE") return onDelete(request);
      return found(JSON.stringify(request.path.startsWith("/v1/buckets/") ? bucket : page));
    }),
  );
}

test.each([
  [[], "give either a KEY, or --prefix"],
  [["--all"], "this permanently deletes all keys in bucket 'default'"],
  [["--prefix", "a", "--end", "ab"], "all keys with the prefix 'a' and below 'ab' in bucket"],
  [["--prefix", "", "--yes"], "--prefix is empty"],
  [["--start", "", "--end", "m", "--yes"], "--start is empty"],
  [["--start", "--dry-run", "--yes"], "--start has no value"],
  [["--start", "--bucket=logs", "--yes"], "--start has no value"],
  [["--start", "-blogs", "--yes"], "--start has no value"],
  [["--start", "--end=c", "--yes"], "--start has no value"],
  [["--start", "z", "--end", "a", "--yes"], "--start 'z' is after --end 'a'"],
  [["--prefix", "a", "--prefix", "b", "--yes"], "only once"],
  [["--all", "sessions", "--yes"], "To name the bucket, use -b."],
  [["--all", "--prefix", "a", "--yes"], "cannot be used with"],
  [["--prefix", "a", "--if-match", "*", "--yes"], "cannot be used with"],
  [["k", "--dry-run"], "--dry-run, --yes and -r need --prefix"],
])("kv del %j is refused before any request", async (argv, message) => {
  await using node = await FakeNode.open(() => "reset");
  const result = await kv(["del", "-e", node.url, ...argv]);
  expect(result).toMatchObject({ exitCode: 2, stderr: expect.stringContaining(message) });
  expect(node.requests).toEqual([]);
});

test.each([
  ["bucket-read-only", 4, "deleted 0, failed 2, unknown 0"],
  ["write-unknown", 6, "deleted 0, failed 0, unknown 2"],
] as const)("deletes that fail with %s exit with %i", async (code, exitCode, totals) => {
  await using node = await openNode(() => problem(code, { retry: "no" }));
  const result = await kv(["del", "--all", "--yes", "-e", node.url]);
  expect(result).toMatchObject({ exitCode, stderr: expect.stringContaining(`[${code}]`) });
  expect(result.stdout.toString()).toContain(totals);
  expect(result.stderr).not.toContain("--write-id");
});

test("an interruption reports the deletes in flight as unknown", async () => {
  const interruption = new AbortController();
  await using node = await openNode(() => {
    interruption.abort(new Interrupted("SIGINT"));
    return "hang";
  });
  const argv = ["del", "--all", "--yes", "-o", "json", "-e", node.url];
  const result = await kv(argv, { signal: interruption.signal });
  expect(result).toMatchObject({ exitCode: 130, stderr: expect.stringContaining("again") });
  expect(JSON.parse(result.stdout.toString())).toMatchObject({ unknown: 2, complete: false });
});
