// Under `kv dev`, the web console can kill, start, pause and resume nodes through POST /v1/dev/NODE on any node.
// The tests share one `kv dev` process (`dev.kv`) with the nodes n1 to n3, at `dev.url(0)` to `dev.url(2)`.
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { commandOf } from "../../../src/cli/dev/process-command.ts";
import type { DevAction } from "../../../src/ports/dev-nodes.ts";
import { send } from "../../support/http/raw-http.ts";
import { DevCluster } from "../../support/processes/dev-cluster.ts";
import { Subprocess, waitFor } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";

let dev: DevCluster;
beforeAll(async () => {
  dev = await DevCluster.open();
});
beforeEach(() => dev.ensureServing());
afterAll(() => dev[Symbol.asyncDispose]());

/** Sends a control request for `node` to the node `by`, as the console does. */
async function control(
  by: string,
  action: DevAction,
  node: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<{ readonly status: number; readonly detail?: string; readonly code?: string }> {
  const { status, body } = await send({
    port: portOf(by),
    method: "POST",
    target: `/v1/dev/${node}`,
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify({ action }),
  });
  return { status, ...(body !== "" && (JSON.parse(body) as object)) };
}

const NO_CONTENT = { status: 204 };

function portOf(node: string): number {
  return dev.port + Number(node.slice(1)) - 1;
}

/** Uses a timeout, because a paused node accepts connections but does not respond. */
function responds(node: string): Promise<boolean> {
  const signal = AbortSignal.timeout(1_000);
  return send({ port: portOf(node), target: "/livez", signal }).then(
    () => true,
    () => false,
  );
}

/** Polls, because a node is slow to respond on a busy machine. */
function expectResponds(node: string): Promise<true> {
  return waitFor(`a response from ${node}`, async () => (await responds(node)) || undefined);
}

test("the console's kill action ends a node immediately, and its start action starts one new process that serves reads", async () => {
  const pid = await dev.pidOf("n3");
  await kv(["put", "kept", "v", "-e", dev.url(0)]);
  expect(await control("n1", "kill", "n3")).toEqual(NO_CONTENT);
  // `commandOf` returns a process's command line, or undefined if it has exited.
  expect(commandOf(pid)).toBeUndefined();
  await dev.kv.waitForOutput(
    /n3 was killed on request\n {2}start it again in the console, or .*n3\.json/,
  );
  // Kill is idempotent.
  expect(await control("n1", "kill", "n3")).toEqual(NO_CONTENT);
  expect(await control("n1", "pause", "n3")).toMatchObject({
    status: 409,
    detail: "n3 has exited",
  });
  // Two concurrent requests start only one process.
  const both = await Promise.all([control("n1", "start", "n3"), control("n2", "start", "n3")]);
  expect(both).toEqual([NO_CONTENT, NO_CONTENT]);
  await expectResponds("n3");
  expect(await dev.pidOf("n3")).not.toBe(pid);
  expect(dev.kv.stderr.match(/n3 was started/g)).toHaveLength(1);
  expect((await kv(["get", "kept", "-e", dev.url(2)])).stdout.toString()).toBe("v");
});

test("/v1/nodes reports whether each node's process is running, paused or ended", async () => {
  expect(await control("n1", "kill", "n3")).toEqual(NO_CONTENT);
  expect(await control("n1", "pause", "n2")).toEqual(NO_CONTENT);
  const processStates = async (): Promise<object> => {
    const { body } = await send({ port: dev.port, target: "/v1/nodes" });
    return (JSON.parse(body) as { readonly dev: object }).dev;
  };
  await waitFor("the kill to be reported", async () =>
    JSON.stringify(await processStates()).includes("ended") ? true : undefined,
  );
  expect(await processStates()).toEqual([
    { node: "n1", url: dev.url(0), state: "running" },
    { node: "n2", url: dev.url(1), state: "paused" },
    { node: "n3", url: dev.url(2), state: "ended" },
  ]);
});

test("the console can resume a paused node, but refuses to start it", async () => {
  const pid = await dev.pidOf("n2");
  expect(await control("n1", "pause", "n2")).toEqual(NO_CONTENT);
  expect(await responds("n2")).toBe(false);
  expect(await control("n1", "start", "n2")).toMatchObject({
    status: 409,
    detail: "n2 is paused: resume it instead",
  });
  expect(await control("n3", "resume", "n2")).toEqual(NO_CONTENT);
  await expectResponds("n2");
  expect(await dev.pidOf("n2")).toBe(pid);
});

test("the console can resume a node that was paused with SIGSTOP from a terminal", async () => {
  process.kill(await dev.pidOf("n2"), "SIGSTOP");
  expect(await control("n1", "resume", "n2")).toEqual(NO_CONTENT);
  await expectResponds("n2");
});

test.each([
  ["kill", "start"],
  ["pause", "resume"],
] as const)(
  "a node responds to a request to %s itself, and another node can then %s it",
  async (stopAction, undoAction) => {
    expect(await control("n1", stopAction, "n1")).toEqual(NO_CONTENT);
    await waitFor("n1 to stop responding", async () => ((await responds("n1")) ? undefined : true));
    // Actions are queued, so this one runs after n1's.
    expect(await control("n2", undoAction, "n1")).toEqual(NO_CONTENT);
    await expectResponds("n1");
  },
);

test("the last running node cannot be killed or paused, because no console would be left", async () => {
  expect(await control("n1", "kill", "n3")).toEqual(NO_CONTENT);
  expect(await control("n1", "pause", "n2")).toEqual(NO_CONTENT);
  const detail = expect.stringContaining("n1 is the last running node") as string;
  for (const action of ["kill", "pause"] as const) {
    expect(await control("n1", action, "n1")).toMatchObject({ status: 409, detail });
  }
});

test("Ctrl-C in kv dev stops a paused node gracefully", async () => {
  const pid = await dev.pidOf("n2");
  expect(await control("n1", "pause", "n2")).toEqual(NO_CONTENT);
  dev.kv.child.kill("SIGINT");
  const { exitCode, stderr } = await dev.kv.ended;
  expect([exitCode, stderr]).toEqual([0, expect.not.stringContaining("did not stop in time")]);
  expect(commandOf(pid)).toBeUndefined();
});

test("a node started from a terminal cannot be controlled from the console, and has no /v1/dev route", async () => {
  expect(await control("n1", "kill", "n3")).toEqual(NO_CONTENT);
  const manualNode = new Subprocess(["serve", "--config", "data/n3.json"], { cwd: dev.home });
  const pid = await waitFor("its pid file", async () => {
    const written = await dev.pidOf("n3").catch(() => 0);
    return written === 0 ? undefined : written;
  });
  for (const action of ["start", "kill", "pause", "resume"] as const) {
    expect(await control("n1", action, "n3")).toMatchObject({
      status: 409,
      detail: `n3 was started from a terminal, as process ${pid}: stop it there`,
    });
  }
  const unknown = await control("n3", "kill", "n1");
  expect(unknown).toMatchObject({ status: 404, code: "route-not-found" });
  expect(unknown.detail).not.toContain("/v1/dev");
  expect(await dev.pidOf("n3")).toBe(pid);
  manualNode.child.kill();
  await manualNode.ended;
  expect(await control("n1", "start", "n3")).toEqual(NO_CONTENT);
});

test("if a node fails to start, the console gets its exit code and error", async () => {
  expect(await control("n1", "kill", "n3")).toEqual(NO_CONTENT);
  const config = join(dev.home, "data", "n3.json");
  const original = await readFile(config, "utf8");
  await writeFile(config, "{");
  const { status, detail } = await control("n1", "start", "n3");
  expect([status, detail]).toEqual([
    409,
    expect.stringMatching(/^n3 exited with code 2\. .*n3\.json.*\]$/),
  ]);
  await writeFile(config, original);
  expect(await control("n1", "start", "n3")).toEqual(NO_CONTENT);
});

test("a cross-origin request to kill a node is rejected and has no effect", async () => {
  const pid = await dev.pidOf("n3");
  const origin = "http://elsewhere.example";
  for (const headers of [{ origin }, { origin, "sec-fetch-site": "cross-site" }]) {
    const plain = { "content-type": "text/plain", ...headers };
    expect(await control("n1", "kill", "n3", plain)).toMatchObject({
      status: 403,
      code: "forbidden",
    });
  }
  expect(commandOf(pid)).toBeDefined();
});

test("a request to kill a node fails while kv dev is suspended, and is not executed later", async () => {
  const pid = await dev.pidOf("n3");
  dev.kv.child.kill("SIGSTOP");
  const refused = await control("n1", "kill", "n3");
  dev.kv.child.kill("SIGCONT");
  expect(refused).toMatchObject({ status: 409, outcome: "unknown" });
  expect(refused.detail).toContain("type fg in its terminal");
  // Actions run in order, so once this no-op has finished, the kill is no longer pending.
  expect(await control("n1", "resume", "n3")).toEqual(NO_CONTENT);
  expect(commandOf(pid)).toBeDefined();
});
