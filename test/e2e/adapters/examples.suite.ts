// Runs each example with the commands of its README, kills nodes meanwhile, and checks the example's guarantee.
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import type { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { Subprocess, waitFor } from "../../support/processes/real-kv.ts";
import { PROJECT } from "../../support/project.ts";
import { useCluster } from "./use-cluster.ts";

/** The commands of an example's README, with free ports in place of 3000 and 3001. */
class Readme {
  readonly urls: readonly string[];
  readonly #lines: string[];
  readonly #folder: string;
  readonly #endpoints: string;

  constructor(examples: string, name: string, cluster: Cluster, ports: readonly number[]) {
    const page = readFileSync(join(examples, name, "README.md"), "utf8");
    const [, block = ""] = /^```sh\n(.*?)\n```$/ms.exec(page) ?? [];
    this.#lines = block.replaceAll(/\b300(\d)\b/g, (_, i) => `${ports[Number(i)]}`).split("\n");
    this.urls = ports.map((port) => `http://127.0.0.1:${port}`);
    // Like a checkout after `npm start`, but with its own `data`.
    this.#folder = mkdtempSync(join(cluster.folder, `${name}-`));
    mkdirSync(join(this.#folder, "data"), { recursive: true });
    symlinkSync(examples, join(this.#folder, "examples"));
    symlinkSync(join(PROJECT, "kv"), join(this.#folder, "kv"));
    this.#endpoints = cluster.urls.join(",");
    onTestFinished(() => assert.deepEqual(this.#lines, [], "some commands did not run"));
  }

  async createBuckets(): Promise<void> {
    while (this.#lines[0]?.startsWith("./kv bucket create ") === true) await this.run();
  }

  /** Starts the next command, which keeps running, and waits for its first line. */
  async start(): Promise<Subprocess> {
    const line = this.#lines.shift() ?? "";
    assert.match(line, /# keeps running$/);
    // With `exec`, signals reach the program instead of the shell.
    const program = this.#spawn(`exec env ${line}`);
    onTestFinished(async () => {
      program.child.kill("SIGKILL");
      await program.ended;
    });
    await program.waitForOutput(/\n/);
    return program;
  }

  /** Runs the next command, and compares its output with the `# →` comment if it has one. */
  async run(): Promise<string> {
    const line = this.#lines.shift() ?? "false";
    const { exitCode, stdout, stderr } = await this.#spawn(line).ended;
    assert.equal(exitCode, 0, `${line}\n${stderr}`);
    const output = stdout.toString().trimEnd();
    assert.equal(output, /# → (.*)$/.exec(line)?.[1] ?? output);
    return output;
  }

  /** The session cookie that curl has saved. */
  cookie(): string {
    const jar = readFileSync(join(this.#folder, "data/cookies"), "utf8");
    return /connect\.sid\t\S+/.exec(jar)?.[0].replace("\t", "=") ?? "";
  }

  #spawn(line: string): Subprocess {
    const env = { KV_ENDPOINTS: this.#endpoints };
    return new Subprocess(["-c", line], { command: "sh", cwd: this.#folder, env });
  }
}

/**
 * @param examples the folder that has the examples when the tests run
 * @param hasCart false for a release from before that example
 */
export function testExampleApplications(examples: () => string, { hasCart = true } = {}): void {
  const cluster = useCluster();
  afterEach(() => cluster.processes.recoverNodes());

  async function readmeOf(name: string): Promise<Readme> {
    const readme = new Readme(examples(), name, cluster.processes, await freePorts(2));
    await readme.createBuckets();
    return readme;
  }

  /** Kills the key's first replica, which is its proposer in a strong bucket. */
  async function killNodeOf(bucket: string, key: string): Promise<void> {
    const { preferenceList } = await cluster.client.locate(key, { bucket });
    await cluster.processes.node(preferenceList[0]?.node ?? "").kill();
  }

  async function valuesOf(bucket: string, prefix: string): Promise<string[]> {
    const { entries } = await cluster.client.listPage({ bucket, prefix, values: true });
    return entries.map((entry) => entry.text());
  }

  test("session store: a login survives the loss of a node, and a logout is not undone when the node restarts", async () => {
    const readme = await readmeOf("session-store");
    await readme.start(); // The server.
    await readme.run(); // Log in.
    const [id = ""] = (await cluster.client.listPage({ bucket: "sessions" })).keys;
    await killNodeOf("sessions", String(id));
    await readme.run(); // GET /me, which must still print the user's name.
    await readme.run(); // Log out.
    await cluster.processes.recoverNodes();
    const headers = { cookie: readme.cookie() };
    expect(headers.cookie).toContain(id);
    expect((await fetch(`${readme.urls[0]}/me`, { headers })).status).toBe(401);
  });

  test.runIf(hasCart)("cart: ten concurrent additions all count while a node is dead", async () => {
    const readme = await readmeOf("cart");
    await killNodeOf("carts", "ada");
    await readme.run(); // The additions.
    expect(await readme.run()).toBe('{"apples":10}');
  });

  test("rate limiter: two servers admit at most 10 requests per window while the counter's node is killed", async () => {
    const [bucket, key] = ["rate-limits", "address/127.0.0.1"];
    const readme = await readmeOf("rate-limiter");
    await readme.start(); // The first server.
    await readme.start(); // The second server.
    // Lengthens the window, so that it cannot end during the test.
    const openWindow = () => cluster.client.put(key, "0", { bucket, ttlSeconds: 3600 });
    await openWindow();
    expect(await readme.run()).toBe(Array(6).fill("ok").join("\n")); // Six requests to the first server.
    expect(await readme.run()).toMatch(/^(ok\n){4}too many requests\ntoo many requests$/); // Six to the second.

    await openWindow();
    const remaining: number[] = [];
    let failed = 0;
    let killed: Promise<void> | undefined;
    const requestUntilLimited = async (url: string): Promise<void> => {
      for (;;) {
        const response = await fetch(url);
        await response.text();
        killed ??= killNodeOf(bucket, key);
        if (response.status === 429) return;
        if (response.ok) remaining.push(Number(response.headers.get("x-ratelimit-remaining")));
        else failed += 1;
        // Keeps some of the window for after the kill.
        if (remaining.length > 4) await killed;
      }
    };
    await Promise.all([...readme.urls, ...readme.urls].map(requestUntilLimited));
    // Each admitted request got its own count. A failed request may have used up one of the 10.
    expect(new Set(remaining).size).toBe(remaining.length);
    expect(remaining.length).toBeLessThanOrEqual(10);
    expect(remaining.length + failed).toBeGreaterThanOrEqual(10);
  });

  test("job queue: every job gets one result although a node and a busy worker are killed", async () => {
    const readme = await readmeOf("job-queue");
    const workers = [await readme.start(), await readme.start()];
    const added = readme.run(); // Add five jobs.
    const victim = await waitFor("a job", () =>
      workers.find(({ stdout }) => /started/.test(stdout)),
    );
    victim.child.kill("SIGKILL");
    await added;
    await cluster.processes.node("n1").kill();
    await waitFor("an empty queue", async () =>
      (await valuesOf("job-queue", "pending/")).length === 0 ? true : undefined,
    );
    const results = await valuesOf("job-results", "");
    expect(results.toSorted()).toEqual(["FIVE", "FOUR", "ONE", "THREE", "TWO"]);
    const finished = workers.flatMap(({ stdout }) => stdout.match(/^finished .*/gm) ?? []);
    expect(finished).toEqual([...new Set(finished)]);
  });

  test("feature flags: the application receives every flag change while a node is dead", async () => {
    const readme = await readmeOf("feature-flags");
    const app = await readme.start();
    await readme.run(); // Set dark-mode.
    await app.waitForOutput(/flags: {"dark-mode":"on"}\n$/);
    await cluster.processes.node("n1").kill();
    await readme.run(); // Set new-checkout.
    await app.waitForOutput(/flags: {"dark-mode":"on","new-checkout":"10%"}\n$/);
    await readme.run(); // Delete dark-mode.
    await app.waitForOutput(/flags: {"new-checkout":"10%"}\n$/);
    expect(app.child.exitCode).toBeNull();
    expect(app.stderr).toMatch(/^(status: \w+\n)*$/);
  });

  test("leader election: with one node down, a paused leader is replaced and cannot overwrite its successor's write", async () => {
    const bucket = "elections";
    const reportBy = (leader: string): Promise<{ token: number }> =>
      waitFor(`a report by ${leader}`, async () => {
        const stored = await cluster.client.get("report", { bucket });
        const report = stored.json<{ leader: string; token: number }>();
        return report?.leader === leader ? report : undefined;
      });
    const readme = await readmeOf("leader-election");
    const ada = await readme.start();
    const first = await reportBy("ada");
    const grace = await readme.start();
    expect(JSON.parse(await readme.run())).toHaveProperty("token"); // Read the leader's report.

    // "reporter" is the key of the election.
    await killNodeOf(bucket, "reporter");
    ada.child.kill("SIGSTOP");
    const second = await reportBy("grace");
    expect(second.token).toBeGreaterThan(first.token);
    ada.child.kill("SIGCONT");
    // ada prints "is a candidate" a second time once it has noticed that it no longer leads.
    await ada.waitForOutput(/candidate\n[^]*candidate\n/);
    const { token } =
      (await cluster.client.get("report", { bucket })).json<{ token: number }>() ?? {};
    expect(token).toBeGreaterThanOrEqual(second.token);

    grace.child.kill("SIGINT");
    expect((await grace.ended).exitCode).toBe(0);
    expect((await reportBy("ada")).token).toBeGreaterThan(second.token);

    // The fence itself: after a write with a higher token, the leader steps down instead of overwriting it.
    const newer = { leader: "newer", token: Number.MAX_SAFE_INTEGER };
    await cluster.client.put("report", newer, { bucket });
    await ada.waitForOutput(/there is a newer leader/);
    expect((await cluster.client.get("report", { bucket })).json()).toEqual(newer);
  });

  test("leader election: in a full bucket, the leader keeps leading and reports once there is room", async () => {
    const bucket = "elections";
    const { client } = cluster;
    const readme = await readmeOf("leader-election");
    await client.admin.putBucket(bucket, { mode: "strong" });
    await client.delete("report", { bucket });
    await client.put("filler", "x".repeat(2_000), { bucket });
    await client.admin.putBucket(bucket, { mode: "strong", quotaBytes: 1_000 });
    const ada = await readme.start();
    await ada.waitForOutput(/ada leads without reports: delete keys in 'elections'/);
    await readme.start();
    await client.delete("filler", { bucket });
    await ada.waitForOutput(/ada writes reports again/);
    expect(JSON.parse(await readme.run())).toHaveProperty("leader", "ada");
  });
}
