// Uses what some supported versions of Node.js lack: `zlib.crc32`, `crypto.hash` and `import.meta.dirname`. .ci/all runs this
// file on such versions. They are too old for the test runner, so APPLICATION_NODE names the one that runs kv.
import { randomBytes } from "node:crypto";
import { delimiter, dirname } from "node:path";
import process from "node:process";
import { expect, onTestFinished, test } from "vitest";
import { freeDevPort } from "../../support/processes/dev-cluster.ts";
import { Subprocess } from "../../support/processes/real-kv.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const NODE = process.env["APPLICATION_NODE"] ?? process.execPath;

test("kv serves the console and a value, and its data and backup are valid on another version of Node.js", async () => {
  const cwd = temporaryFolder();
  const port = await freeDevPort();
  const url = `http://127.0.0.1:${port}`;
  const start = (node: string, argv: readonly string[], stdin?: Buffer): Subprocess => {
    const PATH = dirname(node) + delimiter + (process.env["PATH"] ?? "");
    return new Subprocess(argv, { cwd, env: { PATH, KV_ENDPOINTS: url }, stdin: stdin ?? "" });
  };
  const kv = async (node: string, argv: readonly string[], stdin?: Buffer): Promise<Buffer> => {
    const { exitCode, stdout, stderr } = await start(node, argv, stdin).ended;
    expect(exitCode, stderr).toBe(0);
    return stdout;
  };
  const serve = async (node: string): Promise<() => Promise<void>> => {
    const dev = start(node, ["dev", "--nodes", "1", "--port", String(port), "--data", "data"]);
    const stop = async (): Promise<void> => {
      dev.child.kill("SIGTERM");
      await dev.ended;
    };
    onTestFinished(stop);
    await dev.waitForOutput(/is ready[^]*Ctrl-C/);
    return stop;
  };
  // Long enough for zlib's checksum, where it exists.
  const [key, value] = ["größe", randomBytes(100_000)];

  const stop = await serve(NODE);
  expect(await (await fetch(url, { headers: { accept: "text/html" } })).text()).toContain(
    "<script",
  );
  await kv(NODE, ["put", key, "-"], value);
  await kv(NODE, ["backup", "create", "backups"]);
  await kv(NODE, ["backup", "restore", "backups", "--dry-run"]);
  await stop();

  await serve(process.execPath);
  expect((await kv(NODE, ["get", key])).equals(value)).toBe(true);
  await kv(process.execPath, ["backup", "verify", "backups"]);
});
