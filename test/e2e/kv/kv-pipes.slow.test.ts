// Runs the real kv against a fake node. `found(body)` is a 200 response. "codes 0 0" lists a pipeline's exit codes.
// Exit codes of kv: 2 = usage error, 3 = not found, 8 = unreachable, 130 = interrupted.
import { readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { FakeNode, found, storesValues } from "../../support/fakes/fake-node.ts";
import { KV_PATH, Subprocess, kv, waitFor } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { needsLinuxFile } from "../../support/needs.ts";

const ROWS = 20_000;

let folder = "";
beforeEach(async () => {
  folder = temporaryFolder();
  const rows = Array.from({ length: ROWS }, (_, at) => `{"key":"k${at}","value":"v"}\n`);
  await writeFile(join(folder, "rows.jsonl"), rows.join(""));
});

/** Runs a pipeline in bash, and appends the exit code of each command to stderr. */
async function pipeline(line: string, url: string) {
  const script = `${line.replaceAll("kv ", `"${KV_PATH}" `)}; echo "codes \${PIPESTATUS[*]}" >&2`;
  const options = { command: "bash", cwd: folder, env: { KV_ENDPOINTS: url } };
  const { stdout, stderr } = await kv(["-c", script], options);
  return { stdout: stdout.toString(), stderr };
}

describe("when kv's output pipe is closed early", () => {
  test("kv export of 20,000 rows stops early and exits with 9", async () => {
    await using node = await FakeNode.open(() => found("x".repeat(1_000)));
    const result = await pipeline("kv export - --keys rows.jsonl | head -1", node.url);
    expect(result.stdout).toMatch(/^\{.*"key":"k0".*\}\n$/);
    expect(result.stderr).toBe(
      "kv: the output is incomplete: its reader closed the pipe\ncodes 9 0\n",
    );
    expect(node.requests.length).toBeLessThan(ROWS);
  });

  test("kv status of an unreachable node still exits with 8", async () => {
    const run = new Subprocess(["status"], { env: { KV_ENDPOINTS: await FakeNode.closedUrl() } });
    run.child.stdout.destroy();
    expect(await run.ended).toMatchObject({ exitCode: 8, stderr: "" });
  });

  test("kv ls stops paging and exits silently with 0", async () => {
    const keys = Array.from({ length: 1_000 }, (_, at) => ({ key: `${at}`.padStart(100, "k") }));
    // Every page has a cursor, so the listing would never end by itself.
    const body = JSON.stringify({ keys, cursor: "next" });
    await using node = await FakeNode.open(() => found(body));
    const result = await pipeline("kv ls | head -1", node.url);
    expect(result.stderr).toBe("codes 0 0\n");
  });

  test.for([
    [["put", "k", "v"], 0],
    [["get", "nothing"], 3],
  ] as const)("kv %j still exits with %i if only stderr is closed", async ([argv, code]) => {
    await using node = await FakeNode.open(storesValues());
    const run = new Subprocess(argv, { env: { KV_ENDPOINTS: node.url } });
    run.child.stderr.destroy();
    expect((await run.ended).exitCode).toBe(code);
  });
});

test.skipIf(!needsLinuxFile("/dev/full")).for([
  ["kv get k > /dev/full", "stdout", 1],
  ["kv export /dev/full --keys rows.jsonl", "/dev/full", 2],
] as const)("%s reports that the disk is full", async ([line, file, code]) => {
  await using node = await FakeNode.open(() => found("v"));
  const { stderr } = await pipeline(line, node.url);
  expect(stderr).toBe(`kv: cannot write '${file}': the disk is full\ncodes ${code}\n`);
});

test("kv get fails if only part of the value can be written to stdout", async () => {
  await using node = await FakeNode.open(() => found("v".repeat(10_000)));
  // ulimit caps the file size. SIGXFSZ is ignored, or it would kill kv before it reports the error.
  const { stderr } = await pipeline("trap '' XFSZ; ulimit -f 4; kv get k > copy", node.url);
  expect(stderr).toMatch(/^kv: cannot write 'stdout': .*\ncodes 1\n$/);
});

test("kv user add makes the users file world-readable, even under umask 077", async () => {
  const add = "kv user add shop --role reader --all-buckets --users users.json > token";
  const result = await pipeline(`umask 077; ${add}; stat -c %a token users.json`, "");
  // The token file shows that the umask was in effect.
  expect(result.stdout).toBe("600\n644\n");
});

test("arguments that are not valid UTF-8 are rejected before any request is sent", async () => {
  await using node = await FakeNode.open(storesValues());
  for (const words of ["$'\\xff' v", "k $'a\\xff'"]) {
    const result = await pipeline(`kv put ${words}`, node.url);
    expect(result.stderr).toMatch(/was not UTF-8 on the command line\n.*\ncodes 2\n$/);
  }
  expect(node.requests).toHaveLength(0);
});

describe("SIGINT", () => {
  /** Interrupts the command when the node has got its first request. */
  async function interrupted(argv: readonly string[]) {
    await using node = await FakeNode.open(() => "hang");
    const run = new Subprocess(argv, { cwd: folder, env: { KV_ENDPOINTS: node.url } });
    await waitFor("a request", () => (node.requests.length > 0 ? true : undefined));
    run.child.kill("SIGINT");
    return await run.ended;
  }

  test("aborts a request with exit code 130, one line on stderr and nothing on stdout", async () => {
    const { exitCode, stdout, stderr } = await interrupted(["get", "k", "--timeout", "60000"]);
    expect(exitCode).toBe(130);
    expect(stdout).toHaveLength(0);
    expect(stderr).toBe("kv: interrupted (SIGINT)\n");
  });

  test("aborts an import with exit code 130 and one line on stderr, not one per row in flight", async () => {
    const { exitCode, stderr } = await interrupted(["import", "rows.jsonl"]);
    expect(exitCode).toBe(130);
    expect(stderr).toBe("kv: interrupted (SIGINT)\n");
  });

  test("aborts an export with exit code 130, and leaves no partial file", async () => {
    const { exitCode, stderr } = await interrupted(["export", "copy", "--keys", "rows.jsonl"]);
    expect(exitCode).toBe(130);
    expect(stderr).toBe("kv: interrupted (SIGINT)\n");
    expect(await readdir(folder)).toEqual(["rows.jsonl"]);
  });

  test("aborts kv status with exit code 130 and no report", async () => {
    const { exitCode, stdout } = await interrupted(["status", "--timeout", "60000"]);
    expect(exitCode).toBe(130);
    expect(stdout).toHaveLength(0);
  });
});
