// `rows(n)` is n JSON lines with the keys k0, k1, … Keys in request paths are base64url: YQ is "a", YmFk is "bad".
// Exit codes: 2 usage error, 5 unavailable, 8 unreachable.
// `withReadiness` adds /readyz and batch support to a fake node.
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { chmod, readFile, readdir, readlink, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { PassThrough, Writable } from "node:stream";
import { text as textOf } from "node:stream/consumers";
import { stripVTControlCharacters } from "node:util";
import { gunzipSync, zstdDecompressSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import { Interrupted } from "../../../../src/cli/exit-code.ts";
import { run } from "../../../../src/cli/program.ts";
import { openSink } from "../../../../src/cli/rows/sink.ts";
import { splitBatch } from "../../../support/fakes/fake-batch.ts";
import {
  FakeNode,
  WRITTEN,
  found,
  storesValues,
  problem,
} from "../../../support/fakes/fake-node.ts";
import { withReadiness, rows, writes } from "../../../support/fakes/fake-rows.ts";
import { rowsFolder } from "../../../support/rows-folder.ts";
import { idleShell, kv } from "../../../support/processes/shell.ts";

const { folder, file } = rowsFolder();

describe("kv export", () => {
  test("exports the imported rows in key-list order, and counts missing keys", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    const env = { KV_ENDPOINTS: node.url };
    const content =
      rows(100) + '{"bucket":"own","key64":"AP8","value64":"/w==","contentType":"a/b"}\n';
    await writeFile(file, content);
    await kv(["import", file], { env });
    await kv(["del", "k50"], { env });
    const copy = join(folder, "copy.jsonl");
    const result = await kv(["export", copy, "--keys", file, "-r", "all"], { env });
    expect(result.exitCode).toBe(0);
    expect(result.stderr).toMatch(/^kv: exported 100, missing 1, failed 0, \d+ rows\/s\n$/);
    expect(result.stdout).toHaveLength(0);
    const expected = content
      .replace('{"key":"k50","value":"v50"}\n', "")
      .replaceAll('{"key":', '{"bucket":"default","key":')
      .replaceAll("}\n", ',"ttl":null}\n');
    expect(await readFile(copy, "utf8")).toBe(expected);
    const read = node.requests
      .flatMap(splitBatch)
      .findLast(({ method, path }) => method === "GET" && path !== "/readyz");
    expect(read?.query.get("r")).toBe("all");
  });

  test.for([
    ["out.CSV", "@csv"],
    ["out.tsv.gz", "@tsv"],
    ["out.jsonl.xz", "gzip or zstd"],
  ])("refuses the name %s", async ([name = "", advice = ""]) => {
    const result = await kv(["export", join(folder, name), "--keys", "-"], { stdin: rows(1) });
    expect([result.exitCode, result.stderr]).toEqual([2, expect.stringContaining(advice)]);
  });

  test.for([
    ["copy.jsonl.gz", gunzipSync],
    ["copy.jsonl.zst", zstdDecompressSync],
  ] as const)("compresses %s, and makes it private", async ([name, decompress]) => {
    await using node = await FakeNode.open(withReadiness(() => found("v".repeat(1_000))));
    const copy = join(folder, name);
    const argv = ["export", copy, "--keys", "-", "-e", node.url];
    // The second run reads the file that it replaces.
    for (const count of [200, 300])
      expect((await kv(argv, { stdin: rows(count) })).exitCode).toBe(0);
    expect(
      decompress(await readFile(copy))
        .toString()
        .trimEnd()
        .split("\n"),
    ).toHaveLength(300);
    expect((await stat(copy)).mode & 0o777).toBe(0o600);
  });

  test.skipIf(!existsSync("/dev/full"))("reports a full disk under a compressed file", async () => {
    await using node = await FakeNode.open(
      withReadiness(() => found(randomBytes(9_000).toString("hex"))),
    );
    const link = join(folder, "full.gz");
    await symlink("/dev/full", link);
    const result = await kv(["export", link, "--keys", "-", "-e", node.url], { stdin: rows(100) });
    expect([result.exitCode, result.stderr]).toEqual([2, expect.stringContaining("disk is full")]);
  });

  test("takes the lines of a long listing", async () => {
    await using node = await FakeNode.open(withReadiness(() => found("v")));
    const stdin =
      '{"key":"a","size":1,"lastModified":"2027-01-01T00:00:00Z","siblingCount":2,"lease":true}';
    const { stdout } = await kv(["export", "-", "--keys", "-", "-e", node.url], { stdin });
    expect(stdout.toString()).toContain('"value":"v"');
  });

  test.for([
    { name: "an empty listing", stdin: "", deleted: 0, exitCode: 2, text: "lists no keys" },
    { name: "a listing that was cut off", stdin: rows(9), deleted: 0, exitCode: 4, text: "'k9'" },
    { name: "too few rows", stdin: rows(10), deleted: 6, exitCode: 4, text: "this export only 4" },
    { name: "a few deleted keys", stdin: rows(7), deleted: 3, exitCode: 0, text: "exported 7" },
  ])(
    "over an older file, $name exits with $exitCode",
    async ({ stdin, deleted, exitCode, text }) => {
      await using node = await FakeNode.open(withReadiness(storesValues()));
      const env = { KV_ENDPOINTS: node.url };
      await writeFile(file, rows(10));
      await kv(["import", file], { env });
      for (let at = 10 - deleted; at < 10; at++) await kv(["del", `k${at}`], { env });
      const argv = ["export", file, "--keys", "-"];
      const result = await kv(argv, { env, stdin });
      expect([result.exitCode, result.stderr]).toEqual([exitCode, expect.stringContaining(text)]);
      expect((await readFile(file, "utf8")) === rows(10)).toBe(exitCode !== 0);
      const forced = await kv([...argv, "--overwrite"], { env, stdin });
      expect(forced.exitCode).toBe(stdin === "" ? 2 : 0);
    },
  );

  test("rows that have expired do not keep the older file", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    await writeFile(file, rows(10).replaceAll("}", ',"expiresAt":"2026-01-01T00:00:00Z"}'));
    const result = await kv(["export", file, "--keys", "-", "-e", node.url], { stdin: rows(1) });
    expect(result.exitCode).toBe(0);
  });

  test("a key that was written again after the listing does not keep the older file", async () => {
    const later = new Date(Date.now() + 60_000).toUTCString();
    await using node = await FakeNode.open(
      withReadiness(() => found("v", { "last-modified": later })),
    );
    await writeFile(file, rows(10));
    const result = await kv(["export", file, "--keys", "-", "-e", node.url], { stdin: rows(9) });
    expect(result.exitCode).toBe(0);
  });

  test("does not replace a file that is not an export", async () => {
    await using node = await FakeNode.open(withReadiness(() => found("v")));
    await writeFile(file, '{"name":"quorate"}');
    const result = await kv(["export", file, "--keys", "-", "-e", node.url], { stdin: rows(1) });
    expect([result.exitCode, result.stderr]).toEqual([4, expect.stringContaining("not an export")]);
  });

  test.for(["s3cret\n", "ada,s3cret\n", '{"key":"k","bucket":"s3cret!"}\n'])(
    "does not quote the file %j that it refuses to replace",
    async (content) => {
      await using node = await FakeNode.open(withReadiness(() => found("v")));
      await writeFile(file, content);
      const result = await kv(["export", file, "--keys", "-", "-e", node.url], { stdin: rows(1) });
      expect([result.exitCode, result.stderr]).toEqual([4, expect.not.stringContaining("s3cret")]);
    },
  );

  test.for(["export - --keys -", "import -", "import - --key-column id"])(
    "kv %s does not quote a token that it is given as its input",
    async (line) => {
      await using node = await FakeNode.open(withReadiness(() => found("v")));
      const result = await kv([...line.split(" "), "-e", node.url], { stdin: "s3cret\n" });
      expect([result.exitCode, result.stderr]).toEqual([2, expect.not.stringContaining("s3cret")]);
    },
  );

  test("exits with 9 if its reader closes the pipe", async () => {
    await using node = await FakeNode.open(withReadiness(() => found("v")));
    const closed = Object.assign(new Error("EPIPE"), { code: "EPIPE", syscall: "write" });
    const stdout = new Writable({ write: (_chunk, _encoding, done) => done(closed) });
    stdout.on("error", () => undefined);
    const [stdin, stderr] = [new PassThrough().end(rows(3)), new PassThrough()];
    const argv = ["export", "-", "--keys", "-", "-e", node.url];
    expect(await run(argv, { ...idleShell(), stdin, stdout, stderr })).toBe(9);
    expect(await textOf(stderr.end())).toContain("its reader closed the pipe");
  });

  test("of two exports to one file, the first does not publish the second's unfinished rows", async () => {
    const [first, second] = [await openSink(file, process), await openSink(file, process)];
    await second.write("second\n");
    await expect(first.commit()).rejects.toThrow("another kv");
    await first.discard();
    await second.commit();
    expect(await readFile(file, "utf8")).toBe("second\n");
  });

  test("rows exported from 'default' are imported into it with --keep-buckets, even if KV_BUCKET names another", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    const env = { KV_ENDPOINTS: node.url };
    const otherBucketEnv = { ...env, KV_BUCKET: "carts" };
    await kv(["put", "a", "v"], { env });
    const exported = await kv(["export", "-", "--keys", "-"], { env, stdin: '{"key":"a"}' });
    await kv(["del", "a"], { env });
    await kv(["import", "-", "--keep-buckets"], { env: otherBucketEnv, stdin: exported.stdout });
    // The put and the import.
    expect(writes(node).map(({ path }) => path)).toEqual(Array(2).fill("/v1/kv64/default/YQ"));
  });

  test("-b overrides the bucket in the key list", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    const env = { KV_ENDPOINTS: node.url };
    await kv(["put", "a", "v", "-b", "copy"], { env });
    const argv = ["export", "-", "--keys", "-", "-b", "copy"];
    const { stdout } = await kv(argv, { env, stdin: '{"bucket":"default","key":"a"}' });
    expect(stdout.toString()).toBe('{"bucket":"copy","key":"a","value":"v","ttl":null}\n');
  });

  test("export and import preserve the expiry time, and import skips expired rows", async () => {
    const expiresAt = new Date(Date.now() + 3_600_000).toISOString();
    const value = found("v", { "kv-expires-at": expiresAt });
    await using node = await FakeNode.open(
      withReadiness(({ method }) => (method === "PUT" ? WRITTEN : value)),
    );
    const env = { KV_ENDPOINTS: node.url };
    const { stdout } = await kv(["export", "-", "--keys", "-"], { env, stdin: '{"key":"a"}' });
    expect(JSON.parse(stdout.toString())).toEqual({
      bucket: "default",
      key: "a",
      value: "v",
      expiresAt,
    });
    const expiredRow = '{"key":"b","value":"v","expiresAt":"2026-01-01T00:00:00Z"}';
    const result = await kv(["import", "-", "--existing", "replace"], {
      env,
      stdin: `${stdout.toString()}${expiredRow}`,
    });
    expect(result.stdout.toString()).toMatch(/^imported 1, retried 0, refused 0, expired 1, /);
    const sent = writes(node).map(({ query }) => Number(query.get("expiresBy")));
    expect(sent).toEqual([Date.parse(expiresAt)]);
  });

  test.for([
    [0, "there are no rows"],
    [2, "the rows that were read are in 'FILE.part'"],
  ] as const)(
    "keeps the existing output file if the only node fails after %i rows, and says where any exported rows are",
    async ([count, partialFileNote]) => {
      const stores = storesValues();
      let remaining = Infinity;
      await using node = await FakeNode.open(
        withReadiness((request) => {
          if (remaining-- > 0) return stores(request);
          void node[Symbol.asyncDispose]();
          return "reset";
        }),
      );
      const keys = join(folder, "keys.jsonl");
      await writeFile(keys, rows(100));
      await kv(["import", keys, "-e", node.url]);
      await writeFile(file, "an older copy");
      remaining = count;
      const argv = ["export", file, "--keys", keys, "-e", node.url, "--timeout", "300"];
      const result = await kv([...argv, "--concurrency", "1"]);
      expect(result.exitCode).toBe(8);
      expect(result.stderr).toContain("stopped before the end: No endpoint could be reached");
      const message = `'FILE' is unchanged, ${partialFileNote}\n`.replaceAll("FILE", file);
      expect(result.stderr).toContain(`; the remaining keys were not read; ${message}`);
      expect(result.stderr).toContain(`exported ${count}, missing 0, failed 1, `);
      expect(await readFile(file, "utf8")).toBe("an older copy");
      const part = await readFile(`${file}.part`, "utf8").catch(() => "");
      expect(part.split("\n")).toHaveLength(count + 1);
    },
  );

  test("stops when reads repeatedly fail to reach a quorum", async () => {
    // Longer than the timeout, so no read is retried, and none times out.
    const refusal = problem("read-unavailable", { retryAfterMs: 600_000 });
    await using node = await FakeNode.open(withReadiness(() => refusal));
    const keys = join(folder, "keys.jsonl");
    await writeFile(keys, rows(1_000));
    const argv = ["export", file, "--keys", keys, "-e", node.url];
    const result = await kv([...argv, "--concurrency", "8"]);
    expect(result.exitCode).toBe(5);
    expect(result.stderr).toMatch(/stopped before the end: Too few replicas.*; the remaining keys/);
    expect(result.stderr).toContain("exported 0, missing 0, failed 8, ");
  });

  test("hides the progress bar when the rows go to the terminal", async () => {
    await using node = await FakeNode.open(withReadiness(() => found("v")));
    await writeFile(file, rows(2));
    const argv = ["--keys", file, "-e", node.url];
    const shown = await kv(["export", "-", ...argv], { terminal: true });
    expect(shown.stderr).toMatch(/^kv: exported 2, [^\n]*\n$/);
    const kept = await kv(["export", join(folder, "copy"), ...argv], { terminal: true });
    expect(stripVTControlCharacters(kept.stderr)).toMatch(/^export \d+%/);
  });

  test("exports every row if the output file is also the --keys file", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    const env = { KV_ENDPOINTS: node.url };
    await writeFile(file, rows(50));
    await kv(["import", file], { env });
    await kv(["export", file, "--keys", file], { env });
    expect((await readFile(file, "utf8")).trimEnd().split("\n")).toHaveLength(50);
    expect(await readdir(folder)).toEqual(["rows.jsonl"]);
  });

  test("keeps an existing file's permissions but for those of others, and writes through a symlink", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    await writeFile(file, "");
    await chmod(file, 0o644);
    const link = join(folder, "link");
    await symlink("rows.jsonl", link);
    const argv = ["export", link, "--keys", "-", "-e", node.url];
    expect((await kv(argv, { stdin: '{"key":"a"}' })).exitCode).toBe(0);
    expect((await stat(file)).mode & 0o777).toBe(0o640);
    expect(await readlink(link)).toBe("rows.jsonl");
    // The key does not exist, and an export without rows is a single newline.
    expect(await readFile(file, "utf8")).toBe("\n");
  });

  test("reports the line of an unreadable key and exits with that error's code", async () => {
    await using node = await FakeNode.open(
      withReadiness(({ path }) =>
        path.endsWith("/YmFk")
          ? problem("read-unavailable", { retry: "no" })
          : problem("key-not-found"),
      ),
    );
    const stdin = '{"key":"a"}\n{"key":"bad"}';
    const result = await kv(["export", "-", "--keys", "-", "-e", node.url], { stdin });
    expect(result.exitCode).toBe(5);
    expect(result.stderr).toContain("kv: line 2: Too few replicas for this read");
    expect(result.stderr).toContain("exported 0, missing 1, failed 1,");
  });

  test.for([
    [0, "there are no rows"],
    [1, "the rows that were read are in 'FILE.part'"],
  ] as const)(
    "keeps the existing output file if the quorum is lost after %i rows, and leaves any exported rows in FILE.part",
    async ([count, partialFileNote]) => {
      let remaining: number = count;
      await using node = await FakeNode.open(
        withReadiness(() =>
          remaining-- > 0 ? found("v") : problem("read-unavailable", { retry: "no" }),
        ),
      );
      await writeFile(file, "an older copy");
      const argv = ["export", file, "--keys", "-", "-e", node.url, "--concurrency", "1"];
      const result = await kv(argv, { stdin: rows(3) });
      expect(result.exitCode).toBe(5);
      const message = `'FILE' is unchanged, ${partialFileNote}\n`.replaceAll("FILE", file);
      expect(result.stderr).toContain(`kv: keys that could not be read: ${3 - count}; ${message}`);
      expect(await readFile(file, "utf8")).toBe("an older copy");
      const part = await readFile(`${file}.part`, "utf8").catch(() => "");
      expect(part.split("\n")).toHaveLength(count + 1);
    },
  );

  test("exits with 130 on SIGINT and leaves no partial file", async () => {
    const controller = new AbortController();
    await using node = await FakeNode.open(
      withReadiness(() => {
        controller.abort(new Interrupted("SIGINT"));
        return "hang";
      }),
    );
    await writeFile(file, rows(10));
    const argv = ["export", join(folder, "copy"), "--keys", file, "-e", node.url];
    expect((await kv(argv, { signal: controller.signal })).exitCode).toBe(130);
    expect(await readdir(folder)).toEqual(["rows.jsonl"]);
  });
});
