import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { commandOf } from "../../../src/cli/dev/process-command.ts";
import type { DevAction } from "../../../src/ports/dev-nodes.ts";
import { send } from "../../support/http/raw-http.ts";
import { DevRun } from "../../support/processes/dev-run.ts";
import { RealKv, waitFor } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";

let dev: DevRun;
beforeAll(async () => {
  dev = await DevRun.open();
});
beforeEach(() => dev.whole());
afterAll(() => dev[Symbol.asyncDispose]());

/** As the console that `n1`, `n2` or `n3` serves asks for it. */
async function ask(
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

const DONE = { status: 204 };

function portOf(node: string): number {
  return dev.port + Number(node.slice(1)) - 1;
}

/** One that is paused takes connections, but is silent. */
function answers(node: string): Promise<boolean> {
  const signal = AbortSignal.timeout(1_000);
  return send({ port: portOf(node), target: "/livez", signal }).then(
    () => true,
    () => false,
  );
}

/** On a busy machine it takes a while. */
function expectAnswers(node: string): Promise<true> {
  return waitFor(`an answer of ${node}`, async () => (await answers(node)) || undefined);
}

test("a node is killed at once, and starts again with its data", async () => {
  const pid = await dev.pidOf("n3");
  await kv(["put", "kept", "v", "-e", dev.url(0)]);
  expect(await ask("n1", "kill", "n3")).toEqual(DONE);
  expect(commandOf(pid)).toBeUndefined();
  await dev.kv.shows(/n3 was killed in the console\n {2}start it again there, or .*n3\.json/);
  // Whoever clicks twice gets what was wanted.
  expect(await ask("n1", "kill", "n3")).toEqual(DONE);
  expect(await ask("n1", "pause", "n3")).toMatchObject({ status: 409, detail: "n3 has exited" });
  // Two pages at the same time start one process.
  const both = await Promise.all([ask("n1", "start", "n3"), ask("n2", "start", "n3")]);
  expect(both).toEqual([DONE, DONE]);
  await expectAnswers("n3");
  expect(await dev.pidOf("n3")).not.toBe(pid);
  expect(dev.kv.stderr.match(/n3 was started/g)).toHaveLength(1);
  expect((await kv(["get", "kept", "-e", dev.url(2)])).stdout.toString()).toBe("v");
});

test("each node knows what became of the others' processes, for the console that it serves", async () => {
  expect(await ask("n1", "kill", "n3")).toEqual(DONE);
  expect(await ask("n1", "pause", "n2")).toEqual(DONE);
  const told = async (): Promise<object> => {
    const { body } = await send({ port: dev.port, target: "/v1/nodes" });
    return (JSON.parse(body) as { readonly dev: object }).dev;
  };
  await waitFor("both to be known", async () =>
    JSON.stringify(await told()).includes("ended") ? true : undefined,
  );
  expect(await told()).toEqual([
    { node: "n1", url: dev.url(0), state: "running" },
    { node: "n2", url: dev.url(1), state: "paused" },
    { node: "n3", url: dev.url(2), state: "ended" },
  ]);
});

test("a node is paused and resumed, also by the nodes that it has not heard meanwhile", async () => {
  const pid = await dev.pidOf("n2");
  expect(await ask("n1", "pause", "n2")).toEqual(DONE);
  expect(await answers("n2")).toBe(false);
  expect(await ask("n1", "start", "n2")).toMatchObject({
    status: 409,
    detail: "n2 is paused: resume it instead",
  });
  expect(await ask("n3", "resume", "n2")).toEqual(DONE);
  await expectAnswers("n2");
  expect(await dev.pidOf("n2")).toBe(pid);
});

test("a node that is paused from a terminal is resumed, too", async () => {
  process.kill(await dev.pidOf("n2"), "SIGSTOP");
  expect(await ask("n1", "resume", "n2")).toEqual(DONE);
  await expectAnswers("n2");
});

test.each([
  ["kill", "start"],
  ["pause", "resume"],
] as const)(
  "the node that is asked to %s itself answers first, and another can %s it",
  async (end, begin) => {
    expect(await ask("n1", end, "n1")).toEqual(DONE);
    await waitFor("its end", async () => ((await answers("n1")) ? undefined : true));
    // It is asked in its turn, after what n1 had asked for.
    expect(await ask("n2", begin, "n1")).toEqual(DONE);
    await expectAnswers("n1");
  },
);

test("the last node that runs stays: no page could bring the others back", async () => {
  expect(await ask("n1", "kill", "n3")).toEqual(DONE);
  expect(await ask("n1", "pause", "n2")).toEqual(DONE);
  const detail = expect.stringContaining("n1 is the last running node") as string;
  for (const action of ["kill", "pause"] as const) {
    expect(await ask("n1", action, "n1")).toMatchObject({ status: 409, detail });
  }
});

test("Ctrl-C stops a paused node in good order", async () => {
  const pid = await dev.pidOf("n2");
  expect(await ask("n1", "pause", "n2")).toEqual(DONE);
  dev.kv.child.kill("SIGINT");
  const { exitCode, stderr } = await dev.kv.ended;
  expect([exitCode, stderr]).toEqual([0, expect.not.stringContaining("did not stop in time")]);
  expect(commandOf(pid)).toBeUndefined();
});

test("a node that was started from a terminal is its user's: it is not started twice, and has no such path", async () => {
  expect(await ask("n1", "kill", "n3")).toEqual(DONE);
  const byHand = new RealKv(["serve", "--config", "data/n3.json"], { cwd: dev.home });
  const pid = await waitFor("its pid file", async () => {
    const written = await dev.pidOf("n3").catch(() => 0);
    return written === 0 ? undefined : written;
  });
  for (const action of ["start", "kill", "pause", "resume"] as const) {
    expect(await ask("n1", action, "n3")).toMatchObject({
      status: 409,
      detail: `n3 was started from a terminal, as process ${pid}: stop it there`,
    });
  }
  const unknown = await ask("n3", "kill", "n1");
  expect(unknown).toMatchObject({ status: 404, code: "route-not-found" });
  expect(unknown.detail).not.toContain("/v1/dev");
  expect(await dev.pidOf("n3")).toBe(pid);
  byHand.child.kill();
  await byHand.ended;
  expect(await ask("n1", "start", "n3")).toEqual(DONE);
});

test("a node that does not start says why", async () => {
  expect(await ask("n1", "kill", "n3")).toEqual(DONE);
  const config = join(dev.home, "data", "n3.json");
  const sound = await readFile(config, "utf8");
  await writeFile(config, "{");
  const { status, detail } = await ask("n1", "start", "n3");
  expect([status, detail]).toEqual([
    409,
    expect.stringMatching(/^n3 exited with code 2\. .*n3\.json.*\]$/),
  ]);
  await writeFile(config, sound);
  expect(await ask("n1", "start", "n3")).toEqual(DONE);
});

test("a page of another origin is refused, and nothing happens", async () => {
  const pid = await dev.pidOf("n3");
  const origin = "http://elsewhere.example";
  for (const headers of [{ origin }, { origin, "sec-fetch-site": "cross-site" }]) {
    const plain = { "content-type": "text/plain", ...headers };
    expect(await ask("n1", "kill", "n3", plain)).toMatchObject({ status: 403, code: "forbidden" });
  }
  expect(commandOf(pid)).toBeDefined();
});

test("while Ctrl-Z has stopped kv dev it can do nothing, and does not do it later", async () => {
  const pid = await dev.pidOf("n3");
  dev.kv.child.kill("SIGSTOP");
  const refused = await ask("n1", "kill", "n3");
  dev.kv.child.kill("SIGCONT");
  expect(refused).toMatchObject({ status: 409, outcome: "unknown" });
  expect(refused.detail).toContain("type fg in its terminal");
  expect(await ask("n1", "resume", "n3")).toEqual(DONE);
  expect(commandOf(pid)).toBeDefined();
});
