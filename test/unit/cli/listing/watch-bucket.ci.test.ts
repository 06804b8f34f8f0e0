// `kv watch` on a bucket's change feed.
// Exit codes: 2 usage error, 7 forbidden, 8 unreachable.
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response. "reset" drops the connection after the request arrives.
import { describe, expect, test } from "vitest";
import { Interrupted } from "../../../../src/cli/exit-code.ts";
import { FakeNode, problem, type Reply } from "../../../support/fakes/fake-node.ts";
import { kv } from "../../../support/processes/shell.ts";

function page(cursor: string, ...changes: readonly object[]): Reply {
  const body = JSON.stringify({ changes, cursor, startCursor: "c0", current: true });
  return { status: 200, headers: { "content-type": "application/json" }, body };
}

// A text key, a binary key with a binary value, a deleted key, and an expired key that contains a
// terminal escape ("YxtbMzFt" in base64url).
const CHANGES = [
  { key: "a", value: "text", etag: "1", writeId: "w1" },
  { key64: "_w", value64: "/w==", etag: "1" },
  { key: "b", etag: "2", deleted: true },
  { key: "c\u001B[31m", etag: "2", expired: true },
];
/** Ends the watch, which would otherwise run for ever. */
const fatalError = () => problem("forbidden");

describe("kv watch without KEY", () => {
  test("prints one line per change, and the cursor to resume from", async () => {
    await using node = await FakeNode.open(() => page("c1", ...CHANGES), fatalError);
    const argv = ["watch", "-b", "news", "--prefix", "x/", "--since", "c0", "-e", node.url];
    const { stdout, stderr, exitCode } = await kv(argv);
    expect(stdout.toString()).toBe("a\ttext\n_w\t/w==\nb\t(deleted)\nYxtbMzFt\t(expired)\n");
    // Two notes count what had to be encoded: 2 keys and 1 value.
    expect(stderr).toMatch(/base64url.*: 2\n.*: 1\nkv: to resume from here, add --since c1\n/);
    expect(exitCode).toBe(7);
    const [first] = node.requests;
    // Otherwise it could not resume while some partitions have no quorum.
    expect(first?.headers["prefer"]).toBe("partial");
    expect([first?.path, first?.query.get("prefix"), first?.query.get("since")]).toEqual([
      "/v1/changes/news",
      "x/",
      "c0",
    ]);
  });

  test("prints the resume cursor even with no changes and -o jsonl", async () => {
    await using node = await FakeNode.open(() => page("c1"), fatalError);
    const argv = ["watch", "-b", "news", "--since", "now", "-o", "jsonl", "-e", node.url];
    const { stdout, stderr } = await kv(argv);
    expect(stdout.toString()).toBe("");
    expect(stderr).toContain("to resume from here, add --since c1\n");
  });

  test("does not suggest resuming from a rejected cursor", async () => {
    await using node = await FakeNode.open(
      () => page("c1", ...CHANGES),
      () => problem("cursor-too-old"),
    );
    const { stderr } = await kv(["watch", "-b", "news", "--since", "c0", "-e", node.url]);
    expect(stderr).toContain("[cursor-too-old]");
    expect(stderr).not.toContain("to resume");
  });

  test("-o jsonl prints each key's fields, with the page's cursor only on its last change", async () => {
    await using node = await FakeNode.open(() => page("c1", ...CHANGES), fatalError);
    const { stdout } = await kv(["watch", "-b", "news", "-o", "jsonl", "-e", node.url]);
    const lines = stdout.toString().trimEnd().split("\n");
    const rows = lines.map((line) => JSON.parse(line) as object);
    expect(rows).toMatchObject([
      { bucket: "news", key: "a", value: "text", encoding: "utf8", writeId: "w1", cursor: "c0" },
      { key: "_w", keyEncoding: "base64url", value: "/w==", encoding: "base64", cursor: "c0" },
      { key: "b", value: null, deleted: true, expired: false, cursor: "c0" },
      { key: "c\u001B[31m", value: null, deleted: false, expired: true, cursor: "c1" },
    ]);
  });

  test("--no-values neither requests nor prints values", async () => {
    await using node = await FakeNode.open(
      () => page("c1", { key: "a" }, { key: "b" }),
      fatalError,
    );
    const { stdout } = await kv(["watch", "--no-values", "-e", node.url]);
    expect(stdout.toString()).toBe("a\nb\n");
    expect(node.requests[0]?.query.has("values")).toBe(false);
  });

  test("retries after transient errors and reports them once", async () => {
    const overloaded = () => problem("overloaded", { retry: "no" });
    const a = { key: "a", value: "1", etag: "1" };
    const [first, again] = [() => page("c1", a), () => page("c2", a, { ...a, key: "b" })];
    await using node = await FakeNode.open(first, overloaded, overloaded, again, fatalError);
    const { stdout, stderr } = await kv(["watch", "-e", node.url]);
    // Both pages contain the same version of "a", which is printed once.
    expect(stdout.toString()).toBe("a\t1\nb\t1\n");
    expect(stderr).toMatch(/^kv: caught up\nkv: .*; retrying the watch\nkv: caught up\n/);
    expect(node.requests.map(({ query }) => query.get("since"))).toEqual([
      null,
      "c1",
      "c1",
      "c1",
      "c2",
    ]);
  });

  test("exits with 8 if no node is running", async () => {
    const { exitCode } = await kv(["watch", "-e", await FakeNode.closedUrl()]);
    expect(exitCode).toBe(8);
  });

  test("exits with 8 if its first request fails 4 times", async () => {
    const reset = () => "reset" as const;
    await using node = await FakeNode.open(reset, reset, reset, reset, fatalError);
    const { exitCode } = await kv(["watch", "-e", node.url]);
    expect([exitCode, node.requests.length]).toEqual([8, 4]);
  });

  test("uses long polling for every request except the first", async () => {
    await using node = await FakeNode.open(() => page("c1"), fatalError);
    await kv(["watch", "-e", node.url]);
    expect(node.requests.map(({ query }) => query.has("wait"))).toEqual([false, true]);
  });

  test("exits with 130 on SIGINT and prints the resume cursor", async () => {
    await using node = await FakeNode.open(
      () => page("c1", { key: "a", value: "1" }),
      () => "hang",
    );
    const interrupt = new AbortController();
    const running = kv(["watch", "-e", node.url], { signal: interrupt.signal });
    while (node.requests.length < 2) await new Promise((resolve) => setTimeout(resolve, 5));
    interrupt.abort(new Interrupted("SIGINT"));
    const { exitCode, stderr } = await running;
    expect([exitCode, stderr]).toEqual([130, expect.stringContaining("--since c1\n")]);
  });

  test.each([
    [["k", "--prefix", "a"], "--prefix"],
    [["k", "--since", "c", "--no-values"], "--since, --no-values"],
    [["-r", "1"], "-r"],
  ])(
    "exits with 2 for %j, naming the flags that would have no effect (%s)",
    async (flags, named) => {
      const { exitCode, stderr } = await kv(["watch", ...flags]);
      expect([exitCode, stderr]).toEqual([2, expect.stringContaining(named)]);
    },
  );
});
