// `rows(n)` is n JSON lines with the keys k0, k1, … Keys in request paths are base64url: YQ is "a", YmFk is "bad".
// Exit codes: 2 usage error, 5 unavailable, 8 unreachable.
// `importTarget(handler)` is an empty node that passes each write, batched or not, to the handler.
import { symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";
import { describe, expect, test } from "vitest";
import { Interrupted } from "../../../../src/cli/exit-code.ts";
import { FakeNode, WRITTEN, problem } from "../../../support/fakes/fake-node.ts";
import { rows, importTarget, writes } from "../../../support/fakes/fake-rows.ts";
import { rowsFolder } from "../../../support/rows-folder.ts";
import { kv } from "../../../support/processes/shell.ts";
import { Command } from "commander";
import { bulkTimeout } from "../../../../src/cli/settings/apply.ts";

const { folder, file } = rowsFolder();

describe("kv import", () => {
  test("imports 500 rows and says so in the last line", async () => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    await writeFile(file, rows(500));
    const result = await kv(["import", file, "-e", node.url]);
    expect(result.exitCode).toBe(0);
    expect(result.stdout.toString()).toMatch(/^imported 500, retried 0, refused 0, \d+ rows\/s\n$/);
    expect(new Set(writes(node).map(({ path }) => path)).size).toBe(500);
  });

  test("reads stdin, prefers a row's bucket to KV_BUCKET with --keep-buckets, and keeps content headers", async () => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    const stdin =
      '{"key":"a","value":"1"}\n{"bucket":"own","key64":"AP8","value64":"/w==","contentType":"a/b","contentEncoding":"gzip"}';
    const env = { KV_BUCKET: "given" };
    await kv(["import", "-", "--keep-buckets", "-w", "all", "-e", node.url], { stdin, env });
    const [plain, bytes] = writes(node).toSorted((a, b) => (a.path < b.path ? -1 : 1));
    expect(plain?.path).toBe("/v1/kv64/given/YQ");
    expect(plain?.query.get("w")).toBe("all");
    expect(bytes?.path).toBe("/v1/kv64/own/AP8");
    expect(bytes?.body).toEqual(Buffer.from([255]));
    expect(bytes?.headers).toMatchObject({ "content-type": "a/b", "content-encoding": "gzip" });
  });

  test("stops at a row whose bucket is not that of KV_BUCKET, and names both ways out", async () => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    const stdin = `{"bucket":"report","key":"a","value":"1"}\n{"bucket":"orders","key":"b","value":"2"}\n${rows(9)}`;
    const env = { KV_BUCKET: "report" };
    const { exitCode, stderr } = await kv(["import", "-", "-e", node.url], { stdin, env });
    expect(exitCode).toBe(2);
    expect(stderr).toContain("the row is for bucket 'orders', but KV_BUCKET selects 'report'");
    expect(stderr).toContain("Add -b report to store the rows there, or --keep-buckets");
    expect(writes(node).map(({ path }) => path)).toEqual(["/v1/kv64/report/YQ"]);
  });

  test.for([{}, { KV_BUCKET: "orders" }])(
    "-b overrides the rows' bucket, so that a copy never overwrites its source (%j)",
    async (env) => {
      await using node = await FakeNode.open(importTarget(() => WRITTEN));
      const stdin =
        '{"bucket":"orders","key":"a","value":"1"}\n{"bucket":"orders","key":"b","value":"2"}';
      const result = await kv(["import", "-", "-b", "report", "-e", node.url], { stdin, env });
      expect(result.exitCode).toBe(0);
      const buckets = new Set(writes(node).map(({ path }) => path.split("/")[3]));
      expect([...buckets]).toEqual(["report"]);
      expect(result.stderr).toContain("'orders' go to the selected one, 'report'");
    },
  );

  test.for([
    '{"bucket":"one","key":"a","value":"1"}\n{"bucket":"two","key":"a","value":"2"}\n',
    '{"bucket":"one","key":"a","value":"1"}\n{"key":"a","value":"2"}\n',
  ])("with -b, stops if the input has rows from more than one bucket (%j)", async (mixed) => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    const stdin = mixed + rows(100);
    const result = await kv(["import", "-", "-b", "all", "-e", node.url], { stdin });
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("line 2: the row is for bucket");
    expect(result.stderr).toContain("the remaining rows were not tried");
    expect(writes(node).map(({ path }) => path)).toEqual(["/v1/kv64/all/YQ"]);
  });

  test("from stdin, lists rejected rows by line, imports the rest and exits with 2", async () => {
    await using node = await FakeNode.open(
      importTarget(({ path }) => (path.endsWith("/YmFk") ? problem("value-too-large") : WRITTEN)),
    );
    const stdin =
      '{"key":"a","value":""}\n\n{"key":"bad","value":""}\n{not json}\n{"key":"b","value":""}\n';
    const result = await kv(["import", "-", "-e", node.url], { stdin });
    expect(result.exitCode).toBe(2);
    expect(result.stdout.toString()).toMatch(/^imported 2, retried 0, refused 2, /);
    const listed = result.stderr.split("\n").toSorted();
    expect(listed).toEqual([
      "",
      "kv: line 3: The value is too large: about value-too-large [value-too-large]",
      'kv: line 4: the row is not JSON such as {"key": "a", "value": "text"}',
    ]);
  });

  test("lists the first ten rejected rows and counts the rest", async () => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    const stdin = `${rows(1)}${'{"key":"a"}\n'.repeat(500)}`;
    const result = await kv(["import", "-", "-e", node.url], { stdin });
    expect(result.exitCode).toBe(2);
    // Ten rows, the count of the rest, the advice, and the empty string after the last newline.
    expect(result.stderr.split("\n")).toHaveLength(13);
    expect(result.stderr).toContain("kv: and 490 more like these\n");
    expect(result.stdout.toString()).toMatch(/^imported 1, retried 0, refused 500, /);
  });

  test("rejects a CSV file without a key column with a single error, and writes nothing", async () => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    const result = await kv(["import", "-", "-e", node.url], { stdin: "a,1\n".repeat(500) });
    expect(result).toMatchObject({ exitCode: 2, stdout: Buffer.alloc(0) });
    expect(result.stderr).toMatch(
      /^kv: stdin was read as CSV with ','\nkv: no column is called 'key'.*\n.*\n.*\n$/,
    );
    expect(writes(node)).toHaveLength(0);
  });

  test("imports an empty file with a warning, because release 0.1.0 exported such files", async () => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    const env = { KV_ENDPOINTS: node.url };
    await writeFile(file, "");
    for (const source of [file, "-"]) {
      expect(await kv(["import", source, "-q"], { env })).toMatchObject({
        exitCode: 0,
        stderr: expect.stringContaining("is empty, so there is nothing to import"),
      });
    }
    // The current release exports a single newline instead, which causes no warning.
    await kv(["export", file, "--keys", "-"], { env, stdin: '{"key":"missing"}' });
    expect(await kv(["import", file], { env })).toMatchObject({ exitCode: 0, stderr: "" });
  });

  test("--dry-run shows the first rows although no node responds", async () => {
    const env = { KV_ENDPOINTS: await FakeNode.closedUrl() };
    const stdin = 'id,name\n7,Ann\n8,"Bo"\n';
    const argv = ["import", "-", "--key-column", "id", "--value-column", "name", "--dry-run"];
    const result = await kv(argv, { env, stdin });
    expect(result.exitCode).toBe(0);
    expect(result.stderr).toContain('kv: {"bucket":"default","key":"7","value":"Ann"}\n');
    expect(result.stdout.toString()).toBe("would import 2, refused 0\n");
  });

  test("uses the node's clock to decide whether a row has expired", async () => {
    const hour = 3_600_000;
    const date = new Date(Date.now() - hour).toUTCString();
    const respond = importTarget(() => WRITTEN);
    await using node = await FakeNode.open((request) =>
      request.path === "/readyz" ? { status: 200, headers: { date } } : respond(request),
    );
    const ends = new Date(Date.now() - hour / 2).toISOString();
    const stdin = `{"key":"a","value":"v","expiresAt":"${ends}"}\n{"key":"b","value":"v","ttl":60.25}`;
    const result = await kv(["import", "-", "-e", node.url, "--concurrency", "1"], { stdin });
    expect(result.stdout.toString()).toMatch(/^imported 2, retried 0, refused 0, \d/);
    // By the node's clock, which is an hour behind, the first row has 1,800 s left.
    const [remainingTtl, ttl] = writes(node).map(({ query }) => Number(query.get("ttl")));
    expect(remainingTtl).toBeGreaterThan(1_700);
    expect(writes(node)[0]?.query.get("expiresBy")).toBe(String(Date.parse(ends)));
    expect(ttl).toBe(60.25);
  });

  test("with --keep-last, writes the rows of one key in file order, even if the first needs a retry", async () => {
    const storedValues: string[] = [];
    let first = true;
    await using node = await FakeNode.open(
      importTarget(({ body }) => {
        // The first attempt is lost, so without ordering its retry would overwrite the later rows.
        if (first) {
          first = false;
          return "reset";
        }
        storedValues.push(body.toString());
        return WRITTEN;
      }),
    );
    const stdin = [1, 2, 3, 4].map((n) => `{"key":"same","value":"${n}"}`).join("\n");
    const result = await kv(["import", "-", "--keep-last", "-e", node.url], { stdin });
    expect(storedValues).toEqual(["1", "2", "3", "4"]);
    expect(result.stdout.toString()).toMatch(/^imported 4, retried 1, refused 0/);
  });

  test("retries a row with the same write id until it succeeds", async () => {
    let refusals = 6;
    await using node = await FakeNode.open(
      importTarget(() => (refusals-- > 0 ? problem("write-unknown") : WRITTEN)),
    );
    await writeFile(file, rows(1));
    const result = await kv(["import", file, "-e", node.url, "-o", "json", "--concurrency", "1"]);
    expect(JSON.parse(result.stdout.toString())).toMatchObject({
      imported: 1,
      retried: 1,
      refused: 0,
      complete: true,
    });
    expect(new Set(writes(node).map(({ headers }) => headers["kv-write-id"])).size).toBe(1);
    expect(writes(node)).toHaveLength(7);
  });

  test("keeps at most 3 rows in flight with --concurrency 3", async () => {
    let inFlight = 0;
    let peak = 0;
    await using node = await FakeNode.open(
      importTarget(async () => {
        peak = Math.max(peak, ++inFlight);
        await sleep(2);
        inFlight -= 1;
        return WRITTEN;
      }),
    );
    await writeFile(file, rows(60));
    await kv(["import", file, "-e", node.url, "--concurrency", "3"]);
    expect(peak).toBe(3);
    expect(writes(node)).toHaveLength(60);
  });

  test("keeps 100 rows in flight with --concurrency 100", async () => {
    let inFlight = 0;
    await using node = await FakeNode.open(
      importTarget(async () => {
        inFlight += 1;
        // No write gets a response until all 100 have arrived.
        while (inFlight < 100) await sleep(5);
        return WRITTEN;
      }),
    );
    await writeFile(file, rows(100));
    const argv = ["import", file, "-e", node.url, "--concurrency", "100", "--timeout", "20000"];
    const result = await kv(argv);
    // Releases the waiting handlers if the import failed.
    inFlight = 100;
    expect(result).toMatchObject({ exitCode: 0, stderr: "" });
  });

  test("exits with 8 immediately if no endpoint is reachable, without waiting for --timeout", async () => {
    await writeFile(file, rows(10));
    // A row that waited for this timeout would outlast the test.
    const argv = ["import", file, "--timeout", "3600000", "-e", await FakeNode.closedUrl()];
    expect((await kv(argv)).exitCode).toBe(8);
  });

  test("stops early and exits with 8 if the last endpoint goes down", async () => {
    await using node = await FakeNode.open(
      importTarget(() => {
        void node[Symbol.asyncDispose]();
        return WRITTEN;
      }),
    );
    await writeFile(file, rows(1_000));
    const argv = ["import", file, "-e", node.url, "--timeout", "300", "--concurrency", "2"];
    const result = await kv(argv);
    expect(result.exitCode).toBe(8);
    expect(result.stderr).toContain("stopped before the end: No endpoint could be reached");
    expect(result.stdout.toString()).toMatch(/^imported \d, retried 0, refused [1-4], /);
  });

  test("ignores KV_TIMEOUT, so rows are imported even if it is 1 ms", async () => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    await writeFile(file, rows(100));
    const env = { KV_ENDPOINTS: node.url, KV_TIMEOUT: "1" };
    expect((await kv(["import", file], { env })).exitCode).toBe(0);
  });

  test("takes a KV_TIMEOUT that is longer than its default", () => {
    expect(bulkTimeout(new Command().setOptionValueWithSource("timeout", 90, "env"), 30)).toBe(90);
  });

  test("stops when the nodes hang, so that each write has an unknown outcome", async () => {
    await using node = await FakeNode.open(importTarget(() => "hang"));
    await writeFile(file, rows(100));
    const result = await kv([
      "import",
      file,
      "-e",
      node.url,
      "--timeout",
      "300",
      "--concurrency",
      "8",
    ]);
    expect(result.stderr).toContain("stopped before the end");
    expect(result.stdout.toString()).toMatch(/^imported 0, retried 0, refused \d\d?, /);
  });

  test("stops when writes repeatedly fail to reach a quorum", async () => {
    // Longer than the timeout, so no write is retried. A retry that the timeout cuts off has an unknown outcome.
    const refusal = problem("write-unavailable", { retryAfterMs: 600_000 });
    await using node = await FakeNode.open(importTarget(() => refusal));
    await writeFile(file, rows(1_000));
    const result = await kv(["import", file, "-e", node.url, "--concurrency", "8"]);
    expect(result.exitCode).toBe(5);
    expect(result.stderr).toContain("stopped before the end: Too few replicas");
    // How many rows were in flight by then varies. The rest of the 1,000 is not tried.
    expect(result.stdout.toString()).toMatch(/^imported 0, retried 0, refused \d\d?, /);
  });

  test("exits with 130 on SIGINT and prints the counts so far", async () => {
    const controller = new AbortController();
    let written = 0;
    await using node = await FakeNode.open(
      importTarget(() => {
        written += 1;
        if (written === 5) controller.abort(new Interrupted("SIGINT"));
        return written < 5 ? WRITTEN : "hang";
      }),
    );
    await writeFile(file, rows(1_000));
    const argv = ["import", file, "-e", node.url, "--concurrency", "1"];
    const result = await kv(argv, { signal: controller.signal });
    expect(result.exitCode).toBe(130);
    expect(result.stdout.toString()).toMatch(/^imported 4, retried 0, refused 0, /);
    expect(result.stderr).toContain(
      "stopped before the end: interrupted (SIGINT); rows in flight (1) may or may not be stored",
    );
  });

  test("exits with 2 on a read error and prints the cause and the counts so far", async () => {
    const stdin = new PassThrough();
    await using node = await FakeNode.open(
      importTarget(() => {
        stdin.destroy(Object.assign(new Error("EIO: i/o error, read"), { code: "EIO" }));
        return WRITTEN;
      }),
    );
    stdin.write('{"key":"a","value":"1"}\n');
    const result = await kv(["import", "-", "-e", node.url], { stdin });
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("stopped before the end: cannot read 'stdin': Error: EIO");
    expect(result.stdout.toString()).toMatch(/^imported 1, retried 0, refused 0, /);
  });

  test("shows a progress bar on a terminal, but not in a pipe", async () => {
    await using node = await FakeNode.open(importTarget(() => WRITTEN));
    await writeFile(file, rows(5));
    const argv = ["import", file, "-e", node.url];
    const bar = stripVTControlCharacters((await kv(argv, { terminal: true })).stderr);
    expect(bar.slice(0, 40), "what 40 columns show").toMatch(/^check \d+% +\d+ rows +\d+ rows\/s/);
    expect(bar).toMatch(/import \d+% +\d+ rows/);
    expect((await kv(argv)).stderr).toBe("");
  });

  test("prints a rejected row in full above the progress bar", async () => {
    await using node = await FakeNode.open(importTarget(() => problem("value-too-large")));
    await writeFile(file, rows(1));
    const { stderr } = await kv(["import", file, "-e", node.url], { terminal: true });
    // ESC [K erases the line, ESC [?7h and ESC [?7l turn line wrapping on and off, and ESC 7 saves the cursor.
    const [before = "", after = ""] = stderr.split(/kv: [^\n]*line 1: [^\n]*\n/);
    expect(before.endsWith("\r\u001b[K\u001b[?7h"), "the bar is erased, lines wrap").toBe(true);
    expect(after.startsWith("\u001b7\u001b[?7l"), "the bar resumes below the message").toBe(true);
  });

  test("exits with 2 for a missing file or a directory, and recognises database directories", async () => {
    const options = { env: { KV_ENDPOINTS: await FakeNode.closedUrl() } };
    const result = await kv(["import", "/no/such.jsonl"], options);
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("cannot read '/no/such.jsonl'");
    const onFolder = await kv(["import", folder], options);
    expect(onFolder.exitCode).toBe(2);
    expect(onFolder.stderr).toContain("it is a directory");
    await writeFile(join(folder, "CURRENT"), "MANIFEST-000001");
    await writeFile(join(folder, "MANIFEST-000001"), "");
    expect((await kv(["import", folder], options)).stderr).toContain("is a LevelDB database");
    // A node's data directory has its LevelDB database in db/.
    await symlink(folder, join(folder, "db"));
    expect((await kv(["import", folder], options)).stderr).toContain("holds the data of a node");
  });
});
