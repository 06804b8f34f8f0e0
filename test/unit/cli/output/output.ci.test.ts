import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { wantsColors } from "../../../../src/cli/output/colors.ts";
import { EXIT, Interrupted } from "../../../../src/cli/exit-code.ts";
import { statusOf } from "../../../support/processes/cluster-status.ts";
import {
  FakeNode,
  storesValues,
  problem,
  WRITTEN,
  type Behaviour,
} from "../../../support/fakes/fake-node.ts";
import { kv, type RunOptions } from "../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

describe("colours", () => {
  test.for([
    // `flag: false` stands for --no-color.
    [{ terminal: true }, true],
    [{ terminal: false }, false],
    [{ terminal: true, flag: false }, false],
    [{ terminal: true, env: { NO_COLOR: "1" } }, false],
    [{ terminal: true, env: { NO_COLOR: "" } }, true],
    [{ terminal: true, env: { TERM: "dumb" } }, false],
    [{ terminal: true, env: { TERM: "xterm" } }, true],
    [{ terminal: false, env: { FORCE_COLOR: "1" } }, true],
    [{ terminal: false, env: { FORCE_COLOR: "" } }, true],
    [{ terminal: true, env: { FORCE_COLOR: "0" } }, false],
    [{ terminal: true, env: { FORCE_COLOR: "false" } }, false],
    [{ terminal: true, env: { FORCE_COLOR: "1", TERM: "dumb" } }, true],
    [{ terminal: true, env: { FORCE_COLOR: "1", NO_COLOR: "1" } }, false],
    [{ terminal: true, flag: false, env: { FORCE_COLOR: "1" } }, false],
  ] as const)("with %j, colours are enabled: %s", ([{ terminal, ...overrides }, expected]) => {
    expect(wantsColors({ flag: true, env: {}, ...overrides, terminal })).toBe(expected);
  });

  test("the colour settings apply to a real command's output and errors", async () => {
    const countEscapes = async (options: RunOptions, ...flags: readonly string[]) => {
      const { stdout, stderr } = await kv(["profile", "ls", ...flags], options);
      const output = await kv(["get", "k", "-e", "ftp://x", ...flags], options);
      return `${stdout.toString()}${stderr}${output.stderr}`.split("\u001b[").length - 1;
    };
    const env = { XDG_CONFIG_HOME: "/nowhere" };
    expect(await countEscapes({ env })).toBe(0);
    // Two styled spans, each with one escape sequence to start it and one to end it.
    expect(await countEscapes({ env, terminal: true })).toBe(4);
    expect(await countEscapes({ env: { ...env, FORCE_COLOR: "1" } })).toBe(4);
    expect(await countEscapes({ env, terminal: true }, "--no-color")).toBe(0);
  });
});

const readOnly: Behaviour = ({ path }) => ({
  status: 200,
  body: path === "/readyz" ? "" : JSON.stringify(statusOf("n1", { state: "read-only" })),
});

/** A real command line that produces each exit code. */
const CASES: Readonly<
  Record<keyof typeof EXIT, { argv: readonly string[]; node?: Behaviour; options?: RunOptions }>
> = {
  ok: { argv: ["put", "k", "v"] },
  internal: { argv: ["get", "k"], node: () => ({ status: 200, body: "no node's answer" }) },
  usage: { argv: ["get"] },
  notFound: { argv: ["get", "k"] },
  conflict: { argv: ["put", "k", "v"], node: () => problem("context-required") },
  unavailable: {
    argv: ["put", "k", "v"],
    node: () => problem("write-unavailable", { retry: "no" }),
  },
  unknown: { argv: ["put", "k", "v"], node: () => problem("write-unknown", { retry: "no" }) },
  forbidden: { argv: ["get", "k"], node: () => ({ status: 401, body: "who are you?" }) },
  unreachable: { argv: ["get", "k", "-e", "http://127.0.0.1:9"] },
  checkFailed: { argv: ["status"], node: readOnly },
  leaseLost: {
    argv: ["lock", "k", "--ttl", "1"],
    // Grants the lock (If-None-Match), but rejects its renewal (If-Match).
    node: ({ headers }) =>
      headers["if-none-match"] === undefined
        ? problem(headers["if-match"] === undefined ? "key-not-found" : "condition-unmet")
        : { ...WRITTEN, headers: { ...WRITTEN.headers, etag: '"1-1"' } },
  },
  interrupted: {
    argv: ["get", "k"],
    node: () => "hang",
    options: { signal: AbortSignal.abort(new Interrupted("SIGINT")) },
  },
};

describe("the exit code", () => {
  test.for(Object.entries(CASES))(
    "'%s' is produced by a real command, with a message",
    async ([name, { argv, node, options }]) => {
      await using served = await FakeNode.open(node ?? storesValues());
      const env = { KV_ENDPOINTS: served.url, ...options?.env };
      const result = await kv(argv, { ...options, env });
      expect(result.exitCode).toBe(EXIT[name as keyof typeof EXIT]);
      expect(result.stdout.toString() + result.stderr).not.toBe("");
    },
  );
});

describe("machine-readable output", () => {
  const output = async (argv: readonly string[]) => {
    await using node = await FakeNode.open(({ method }) =>
      method === "DELETE" ? { status: 204 } : problem("key-not-found"),
    );
    const { stdout } = await kv(argv, { env: { KV_ENDPOINTS: node.url } });
    return stdout.toString();
  };

  test("kv bucket rm prints JSON with -o jsonl, and nothing by default", async () => {
    const lines = await output(["bucket", "rm", "old", "--yes", "-o", "jsonl"]);
    expect(lines).toBe('{"name":"old","removed":true}\n');
    expect(await output(["bucket", "rm", "old", "--yes"])).toBe("");
  });

  test("kv export prints a JSON summary, unless the rows go to stdout", async () => {
    const folder = temporaryFolder();
    const keys = join(folder, "keys");
    const copy = join(folder, "copy");
    await writeFile(keys, '{"key":"a"}\n{"key":"b"}\n');
    const json = await output(["export", copy, "--keys", keys, "-o", "jsonl"]);
    expect(json).toBe('{"exported":0,"missing":2,"failed":0,"complete":true}\n');
    expect(await readFile(copy, "utf8"), "an empty export differs from an empty file").toBe("\n");
    expect(await output(["export", "-", "--keys", keys, "-o", "jsonl"])).toBe("");
  });
});
