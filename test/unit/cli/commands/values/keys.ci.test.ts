// The single-key commands against a fake node.
// Exit codes: 2 usage error, 3 not found, 4 conflict, 5 unavailable, 6 outcome unknown, 8 unreachable.
// `FakeNode.open(a, b)` handles one request with each handler in turn, and repeats the last.
// `problem(code)` is an error response.
// `found(value)` is a successful read, and `storesValues()` an in-memory store. Their default ETag is "e1".
import { once } from "node:events";
import { open, writeFile } from "node:fs/promises";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { describe, expect, test } from "vitest";
import { Interrupted } from "../../../../../src/cli/exit-code.ts";
import {
  FakeNode,
  found,
  storesValues,
  problem,
  siblings,
} from "../../../../support/fakes/fake-node.ts";
import { storesSiblings } from "../../../../support/fakes/fake-siblings.ts";
import { kv } from "../../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";

test.for(["put", "txn put"])("kv %s does not take a value for a file", async (words) => {
  await using node = await FakeNode.open(storesValues());
  const file = join(temporaryFolder(), ".env");
  await writeFile(file, "secret", { mode: 0o644 });
  const { exitCode, stderr } = await kv([...words.split(" "), "k", `@${file}`, "-e", node.url]);
  expect([exitCode, stderr]).toEqual([2, expect.stringContaining("needs -- before it")]);
  expect(node.requests).toEqual([]);
});

test("kv put stores an empty file on stdin, but not the empty stdin of cron", async () => {
  await using node = await FakeNode.open(storesValues());
  const putFrom = async (file: string): Promise<number> => {
    await using handle = await open(file, "a+");
    const stdin = Object.assign(new PassThrough().end(), { fd: handle.fd });
    return (await kv(["put", "k", "-e", node.url], { stdin })).exitCode;
  };
  expect(await putFrom(join(temporaryFolder(), "empty"))).toBe(0);
  expect(await putFrom("/dev/null")).toBe(2);
});

test("kv del deletes the siblings that it reads, or only those of --causal-context", async () => {
  await using node = await FakeNode.open(storesSiblings({ blindWrites: "sibling" }));
  const env = { KV_ENDPOINTS: node.url };
  for (const value of ["a", "b", "c"]) await kv(["put", "k", value], { env });
  await kv(["del", "k", "--causal-context", "v1"], { env });
  expect((await kv(["get", "k"], { env })).exitCode).toBe(4);
  expect((await kv(["del", "k"], { env })).exitCode).toBe(0);
  expect((await kv(["get", "k"], { env })).exitCode).toBe(3);
});

describe("kv watch", () => {
  const unchanged = () => ({ status: 304 });
  // The final error ends the watch, which would otherwise run for ever.
  const openChangingNode = () =>
    FakeNode.open(
      () => found("a"),
      unchanged,
      () => problem("key-not-found"),
      () => found("b\n", { etag: '"e2"' }),
      () => problem("internal", { retry: "no" }),
    );

  test("prints one value per line, and reports when the key has no value", async () => {
    await using node = await openChangingNode();
    const result = await kv(["watch", "k", "-e", node.url, "--timeout", "30000"]);
    expect(result.stdout.toString()).toBe("a\nb\n");
    expect(result.stderr).toMatch(/^kv: 'k' has no value\n.*\[internal\]/);
  });

  test("prints siblings, and continues", async () => {
    const items = ["a", "b"].map((id) => ({
      version: id,
      value: btoa(id),
      writeId: id,
      lastModified: "",
    }));
    await using node = await FakeNode.open(
      () => siblings("context", items),
      () => found("c", { etag: '"e2"' }),
      () => problem("internal", { retry: "no" }),
    );
    const result = await kv(["watch", "k", "-e", node.url, "--timeout", "30000"]);
    expect(result.stdout.toString()).toBe("a\nb\nc\n");
    expect(result.stderr).toContain("'k' has 2 siblings");
  });

  test("-o json prints one line per change, with a null value while the key is absent", async () => {
    await using node = await openChangingNode();
    const result = await kv(["watch", "k", "-e", node.url, "--timeout", "30000", "-o", "json"]);
    const lines = result.stdout.toString().trimEnd().split("\n");
    const values = lines.map((line) => (JSON.parse(line) as { value: unknown }).value);
    expect(values).toEqual(["a", null, "b\n"]);
  });

  test("retries after a transient error without printing a value twice", async () => {
    await using node = await FakeNode.open(
      () => found("a"),
      () => problem("overloaded", { retry: "no" }),
      () => found("a"),
      () => found("b", { etag: '"e2"' }),
      () => problem("internal", { retry: "no" }),
    );
    const result = await kv(["watch", "k", "-e", node.url]);
    expect(result.stdout.toString()).toBe("a\nb\n");
    expect(result.stderr).toMatch(
      /^kv: .*\[overloaded\]; retrying the watch\nkv: caught up\nkv: .*\[internal\]/,
    );
  });

  test("exits with 130 on SIGINT", async () => {
    await using node = await FakeNode.open(
      () => found("a"),
      () => "hang",
    );
    const interrupt = new AbortController();
    const running = kv(["watch", "k", "-e", node.url], { signal: interrupt.signal });
    while (node.requests.length < 2) await new Promise((resolve) => setTimeout(resolve, 5));
    interrupt.abort(new Interrupted("SIGINT"));
    expect((await running).exitCode).toBe(130);
  });
});

describe("kv get", () => {
  test("prints the bytes as they are stored, and adds a line end for a terminal only", async () => {
    await using node = await FakeNode.open(storesValues());
    const env = { KV_ENDPOINTS: node.url };
    const bytes = Buffer.from([0, 255, 10, 13]);
    await kv(["put", "k"], { env, stdin: bytes });
    expect((await kv(["get", "k"], { env })).stdout).toEqual(bytes);
    const shown = await kv(["get", "k"], { env, terminal: true });
    expect(shown.stdout.toString()).toBe("\\u0000\uFFFD\n\\u000d\n");
    expect(shown.stderr).toContain("a file or a pipe gets the exact bytes");
    await kv(["put", "line", "text\n"], { env });
    const line = await kv(["get", "line"], { env, terminal: true });
    expect(line.stdout.toString()).toBe("text\n");
  });

  test("-o json prints a fixed set of fields, with base64 for a key or value that is not UTF-8", async () => {
    await using node = await FakeNode.open(storesValues());
    const env = { KV_ENDPOINTS: node.url };
    await kv(["put", "k", "v", "--content-type", "text/plain"], { env });
    await kv(["put", "AP8", "--key-encoding", "base64url"], { env, stdin: Buffer.from([255]) });
    const text = await kv(["get", "k", "-o", "json"], { env });
    expect(JSON.parse(text.stdout.toString())).toEqual({
      bucket: "default",
      key: "k",
      keyEncoding: "utf8",
      value: "v",
      encoding: "utf8",
      contentType: "text/plain",
      contentEncoding: null,
      etag: '"e1"',
      lastModified: null,
      expiresAt: null,
      writeId: null,
      context: null,
      quorum: { needed: 2, acked: 3, epoch: 1 },
    });
    const argv = ["get", "AP8", "--key-encoding", "base64url", "-o", "jsonl"];
    const bytes = await kv(argv, { env });
    expect(bytes.stdout.toString()).toMatch(/^\{.*\}\n$/);
    expect(JSON.parse(bytes.stdout.toString())).toMatchObject({
      key: "AP8",
      keyEncoding: "base64url",
      value: "/w==",
      encoding: "base64",
    });
  });

  test("keeps a byte order mark at the start of a value", async () => {
    await using node = await FakeNode.open(storesValues());
    const env = { KV_ENDPOINTS: node.url };
    await kv(["put", "k"], { env, stdin: "\ufeffx" });
    const { stdout } = await kv(["get", "k", "-o", "json"], { env });
    expect(JSON.parse(stdout.toString())).toMatchObject({ value: "\ufeffx", encoding: "utf8" });
  });

  test("exits with 3 for a missing key, and prints only the node's reason on stderr", async () => {
    const detail = "the value expired";
    await using node = await FakeNode.open(() => problem("key-not-found", { detail }));
    const result = await kv(["get", "nope", "-e", node.url]);
    expect(result.exitCode).toBe(3);
    expect(result.stdout).toHaveLength(0);
    expect(result.stderr).toBe(
      "kv: The key has no value: 'nope' in bucket 'default': the value expired [key-not-found]\n",
    );
  });

  test("-o json prints a causal context for a missing key, and kv put accepts that context", async () => {
    // This bucket rejects any write without a causal context.
    await using node = await FakeNode.open(storesSiblings({ blindWrites: "refuse" }));
    const env = { KV_ENDPOINTS: node.url };
    const result = await kv(["get", "k", "-o", "json"], { env });
    expect(result).toMatchObject({ exitCode: 3, stderr: "" });
    expect(JSON.parse(result.stdout.toString())).toEqual({
      bucket: "default",
      key: "k",
      keyEncoding: "utf8",
      value: null,
      encoding: null,
      deleted: false,
      context: "seen", // the fake's context for a key without versions
    });
    expect((await kv(["put", "k", "v"], { env })).exitCode).toBe(4);
    expect((await kv(["put", "k", "v", "--causal-context", ""], { env })).exitCode).toBe(2);
    const put = await kv(["put", "k", "v", "--causal-context", "seen"], { env });
    expect(put.exitCode).toBe(0);
  });

  test("exits with 4 on siblings and lists their versions; -o json prints them with their context", async () => {
    const item = { writeId: "w", lastModified: "2026-01-01T00:00:00.000Z" };
    await using node = await FakeNode.open(() =>
      siblings("c1", [
        { ...item, version: "v2", value: "", contentType: "x/y" },
        { ...item, version: "v1", value: "/w==", contentType: "x/y" },
      ]),
    );
    const raw = await kv(["get", "k", "-e", node.url]);
    expect([raw.exitCode, raw.stdout.toString()]).toEqual([4, ""]);
    expect(raw.stderr).toMatch(/the key has 2 siblings: v2, v1\n {2}`kv get KEY -o json`/);
    const json = await kv(["get", "k", "-e", node.url, "-o", "json"]);
    expect(json.exitCode).toBe(4);
    const common = { ...item, contentEncoding: null, expiresAt: null };
    expect(JSON.parse(json.stdout.toString())).toEqual({
      bucket: "default",
      key: "k",
      keyEncoding: "utf8",
      siblings: [
        { ...common, version: "v2", value: "", encoding: "utf8", contentType: "x/y" },
        { ...common, version: "v1", value: "/w==", encoding: "base64", contentType: "x/y" },
      ],
      context: "c1",
      quorum: { needed: 2, acked: 3, epoch: 1 },
    });
  });

  test("--sibling prints the sibling with that version", async () => {
    await using node = await FakeNode.open(({ query }) => found(`of ${query.get("version")}`));
    for (const version of ["v1", "v2"]) {
      const result = await kv(["get", "k", "-e", node.url, "--sibling", version]);
      expect([result.exitCode, result.stdout.toString()]).toEqual([0, `of ${version}`]);
    }
  });

  test("--sibling exits with 3 for a superseded version, without claiming that the key has no value", async () => {
    const detail = "version 'v1' does not exist or was superseded";
    await using node = await FakeNode.open(() => problem("key-not-found", { detail }));
    const result = await kv(["get", "k", "-e", node.url, "--sibling", "v1"]);
    expect(result).toMatchObject({
      exitCode: 3,
      stderr: "kv: 'k' in bucket 'default': version 'v1' does not exist or was superseded\n",
    });
  });
});

describe("kv put and kv del", () => {
  test("put stores an empty value only if VALUE asks for it", async () => {
    await using node = await FakeNode.open(storesValues());
    const put = async (...value: string[]) =>
      (await kv(["put", "k", ...value, "-e", node.url], { stdin: "" })).exitCode;
    expect([await put(), node.requests]).toEqual([2, []]);
    expect([await put(""), await put("-")]).toEqual([0, 0]);
  });

  test("put takes the value from an argument, stdin, or the word after --", async () => {
    await using node = await FakeNode.open(storesValues());
    const env = { KV_ENDPOINTS: node.url };
    await kv(["put", "k", "argument"], { env });
    await kv(["put", "k", ""], { env });
    await kv(["put", "k", "ada@example.com"], { env });
    await kv(["put", "k", "-"], { env, stdin: "of stdin" });
    await kv(["put", "k"], { env, stdin: "@not a file" });
    await kv(["put", "k", "--", "-dash"], { env });
    await kv(["put", "--", "k", "@ada"], { env });
    await kv(["put", "--", "k", "-"], { env, stdin: "of stdin" });
    expect(node.requests.map(({ body }) => body.toString())).toEqual([
      "argument",
      "",
      "ada@example.com",
      "of stdin",
      "@not a file",
      "-dash",
      "@ada",
      "-",
    ]);
  });

  test("flags become the request's parameters; -o json prints the write id that was sent", async () => {
    await using node = await FakeNode.open(storesValues());
    const flags = ["-b", "b1", "-w", "all", "--durability", "async", "--timeout", "100000"];
    const put = await kv(["put", "k", "v", "-e", node.url, "--ttl", "60", "-o", "json", ...flags]);
    const del = await kv(["-e", node.url, "del", "k", "-w", "1", "--write-id", "again-1"]);
    const [first, second] = node.requests;
    // "aw" is the key "k" in base64url.
    expect(first?.path).toBe("/v1/kv64/b1/aw");
    expect(first?.query.get("w")).toBe("all");
    expect(first?.query.get("durability")).toBe("async");
    expect(first?.query.get("ttl")).toBe("60");
    expect(second?.query.has("ttl")).toBe(false);
    // The node gets less than the 100 s, so that its response arrives in time, but far more than by default.
    expect(Number(first?.query.get("timeout"))).toBeLessThan(100_000);
    expect(Number(first?.query.get("timeout"))).toBeGreaterThan(20_000);
    expect(second?.query.get("w")).toBe("1");
    expect(JSON.parse(put.stdout.toString())).toEqual({
      bucket: "b1",
      key: "k",
      keyEncoding: "utf8",
      writeId: first?.headers["kv-write-id"],
      etag: '"e1"',
      context: null,
      quorum: { needed: 2, acked: 3, epoch: 1 },
      attempts: 1,
    });
    expect(second?.headers["kv-write-id"]).toBe("again-1");
    expect(del.stderr).toBe("kv: deleted 'k': 3 acknowledged, 2 needed\n");
    expect(del.stdout).toHaveLength(0);
  });

  test("--causal-context is sent with the write", async () => {
    await using node = await FakeNode.open(storesValues());
    await kv(["put", "k", "v", "-e", node.url, "--causal-context", "c1"]);
    await kv(["del", "k", "-e", node.url, "--causal-context", "c2"]);
    expect(node.requests.map(({ headers }) => headers["kv-context"])).toEqual(["c1", "c2"]);
  });

  test("--if-match and --if-absent are sent as conditions, and an unquoted ETag is quoted", async () => {
    await using node = await FakeNode.open(storesValues());
    const env = { KV_ENDPOINTS: node.url };
    await kv(["put", "k", "v", "--if-absent"], { env });
    await kv(["put", "k", "v", "--if-match", '"a-b"'], { env });
    await kv(["del", "k", "--if-match", "a-b"], { env });
    await kv(["del", "k", "--if-match", "*"], { env });
    const sent = node.requests.map(
      ({ headers }) => headers["if-none-match"] ?? headers["if-match"],
    );
    expect(sent).toEqual(["*", '"a-b"', '"a-b"', "*"]);
  });

  test("a failed condition exits with 4 and prints the key's current ETag", async () => {
    const detail = 'the key holds "c-d"';
    await using node = await FakeNode.open(() => problem("condition-unmet", { detail }));
    for (const argv of [
      ["put", "k", "v", "--if-absent"],
      ["del", "k", "--if-match", "a-b"],
    ]) {
      const result = await kv([...argv, "-e", node.url]);
      expect([result.exitCode, result.stdout.toString()]).toEqual([4, ""]);
      expect(result.stderr).toBe(
        `kv: The write's precondition failed: ${detail} [condition-unmet]\n`,
      );
    }
  });

  test("-q suppresses the success message on stderr", async () => {
    await using node = await FakeNode.open(storesValues());
    const result = await kv(["put", "k", "v", "-e", node.url, "-q"]);
    expect(result).toMatchObject({ exitCode: 0, stderr: "" });
  });

  test("an unknown outcome exits with 6 and prints the --write-id for a safe retry", async () => {
    await using node = await FakeNode.open(() => problem("write-unknown", { retry: "no" }));
    const result = await kv(["put", "k", "v", "-e", node.url, "--write-id", "w-7"]);
    expect(result.exitCode).toBe(6);
    expect(result.stderr).toContain("[write-unknown]\n");
    expect(result.stderr).toContain("--write-id w-7\n");
    const quiet = await kv(["put", "k", "v", "-q", "-e", node.url]);
    const writeId = node.requests.at(-1)?.headers["kv-write-id"];
    expect(quiet.stderr).toMatch(new RegExp(`^kv: .*\\n .*--write-id ${String(writeId)}\\n$`));
  });

  test("a write that was definitely not applied exits with 5, without retry advice", async () => {
    await using node = await FakeNode.open(() => problem("write-unavailable", { retry: "no" }));
    const result = await kv(["put", "k", "v", "-e", node.url]);
    expect(result.exitCode).toBe(5);
    expect(result.stderr).not.toContain("--write-id");
  });

  test("a rejected write with --write-id exits with 6 (outcome unknown), because an earlier run may have applied it", async () => {
    await using node = await FakeNode.open(() => problem("write-unavailable", { retry: "no" }));
    const result = await kv(["put", "k", "v", "-e", node.url, "--write-id", "w-7"]);
    expect(node.requests[0]?.headers["kv-attempt"]).toBe("2");
    expect(result.exitCode).toBe(6);
    expect(result.stderr).toMatch(/^kv: .*\[write-unavailable\]\n .*--write-id w-7\n$/);
    expect(result.stderr).not.toMatch(/not applied|never/i);
  });

  test("reusing a write id with different content exits with 4, without retry advice", async () => {
    await using node = await FakeNode.open(() => problem("write-id-reused"));
    const result = await kv(["put", "k", "other", "-e", node.url, "--write-id", "w-7"]);
    expect(result.exitCode).toBe(4);
    expect(result.stderr).not.toContain("--write-id");
  });
});

describe("usage errors, connection errors and signals", () => {
  test("an unreachable endpoint exits with 8 and is named in the error", async () => {
    const url = await FakeNode.closedUrl();
    const result = await kv(["get", "k", "-e", url]);
    expect(result.exitCode).toBe(8);
    expect(result.stderr).toContain(`${url}: connect ECONNREFUSED`);
    expect(result.stderr).toContain("KV_ENDPOINTS");
  });

  test.for([
    [["get"], "missing required argument 'KEY'"],
    [["get", "k", "-r", "0"], "It must be a number of replicas (1 or more)"],
    [["get", "k", "--timeout", "soon"], "It must be a whole number"],
    [["get", "k", "--ttl", "3"], "unknown option '--ttl'"],
    [["get", "k", "-o", "yaml"], "Allowed choices are table, json, jsonl"],
    [["frobnicate"], "unknown command 'frobnicate'"],
    [["put", "k", "v", "--durability", "maybe"], "Allowed choices are sync, async"],
    [["put", "k", "v", "--lease", "--ttl", "5"], "--lease needs --if-absent"],
    [["put", "k", "v", "--if-absent", "--if-match", "*"], "cannot be used with"],
    [["get", "a=", "--key-encoding", "base64url"], "the key is not unpadded base64url"],
    [["get", "k", "-e", "http://h/path"], "'http://h/path' is not an endpoint"],
    [["get", "k", "-b", "No"], "[bucket-name-invalid]"],
    [["get", ""], "[key-invalid]"],
    [["put", "\ufffd", "v"], "--key-encoding base64url"],
    [["ls", "a\ufffd"], "--key-encoding base64url"],
    [["put", "k", "a\ufffdb"], "Pipe the value into stdin"],
    [["import", "-", "--concurrency", "10001"], "It must be at most 10000"],
    [["export", "-", "--keys", "-", "--concurrency", "10001"], "It must be at most 10000"],
    [
      ["txn", "put-file", "k", "/no/such/file"],
      "cannot read '/no/such/file': there is no such file",
    ],
    [["txn", "put-file", "k", "/tmp"], "cannot read '/tmp': it is a directory"],
  ] as const)("kv %j is a usage error", async ([argv, message]) => {
    const result = await kv(argv);
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain(message);
    expect(result.stderr).toMatch(/^kv: /);
    expect(result.stdout).toHaveLength(0);
  });

  test("an endpoint with a path gives a one-line error, without advice on starting a node", async () => {
    const { stderr } = await kv(["get", "k", "-e", "127.0.0.1:7580/x"]);
    expect(stderr).toBe(
      "kv: '127.0.0.1:7580/x' is not an endpoint: use http://HOST:PORT without a path\n",
    );
  });

  test("-e overrides KV_ENDPOINTS and accepts a comma-separated list", async () => {
    await using node = await FakeNode.open(storesValues());
    const closed = await FakeNode.closedUrl();
    const env = { KV_ENDPOINTS: closed };
    const host = node.url.replace("http://", "");
    expect((await kv(["put", "k", "v", "-e", `${closed}, ${host}`], { env })).exitCode).toBe(0);
    expect((await kv(["put", "k", "v"], { env })).exitCode).toBe(8);
  });

  test("errors are coloured on a terminal, unless NO_COLOR or --no-color is set", async () => {
    const escape = "\u001b[";
    const argv = ["get", ""];
    expect((await kv(argv, { terminal: true })).stderr).toContain(escape);
    expect((await kv(argv)).stderr).not.toContain(escape);
    expect((await kv([...argv, "--no-color"], { terminal: true })).stderr).not.toContain(escape);
    const env = { NO_COLOR: "1" };
    expect((await kv(argv, { terminal: true, env })).stderr).not.toContain(escape);
  });

  test("SIGINT aborts the request and exits with 130", async () => {
    const controller = new AbortController();
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    // The request would outlast the test, so only the signal can end it.
    const argv = ["get", "k", "-e", endpoint, "--timeout", "600000"];
    const result = kv(argv, { signal: controller.signal });
    const [, response] = (await once(server, "request")) as [unknown, ServerResponse];
    const closed = once(response, "close");
    controller.abort(new Interrupted("SIGINT"));
    expect(await result).toMatchObject({ exitCode: 130, stderr: "kv: interrupted (SIGINT)\n" });
    await closed;
    server.close();
  });

  test.for([
    ["put", "k", "v"],
    ["del", "k"],
    ["put", "k", "v", "--write-id", "w-7"],
  ])(
    "SIGINT during kv %j exits with 130 and prints the --write-id for a safe retry",
    async (argv) => {
      const controller = new AbortController();
      await using node = await FakeNode.open(() => {
        controller.abort(new Interrupted("SIGINT"));
        return "hang";
      });
      const result = await kv([...argv, "-q", "-e", node.url], { signal: controller.signal });
      expect(result.exitCode).toBe(130);
      const writeId = String(node.requests[0]?.headers["kv-write-id"]);
      expect(result.stderr).toMatch(
        /^kv: interrupted \(SIGINT\)\n {2}The write may or may not have been applied/,
      );
      expect(result.stderr).toContain(` --write-id ${writeId}\n`);
    },
  );

  test.for([
    ["put", "k"],
    ["check", "-"],
  ])("SIGINT while kv %j waits for stdin exits with 130", async (argv) => {
    const controller = new AbortController();
    const result = kv(argv, { stdin: new PassThrough(), signal: controller.signal });
    setTimeout(() => controller.abort(new Interrupted("SIGINT")), 50);
    expect(await result).toMatchObject({ exitCode: 130, stderr: "kv: interrupted (SIGINT)\n" });
  });
});

test.for(["get", "put", "del", "status", "import", "export", "dev", "serve", "version"])(
  "kv %s --help shows an example",
  async (command) => {
    const { stdout, exitCode } = await kv([command, "--help"]);
    expect(exitCode).toBe(0);
    // The usage line names the command too, so search only the indented lines below the heading.
    const examples = /^Examples?.*:\n((?: {2}.*\n)+)/m.exec(stdout.toString())?.[1];
    expect(examples).toContain(`kv ${command}`);
  },
);
