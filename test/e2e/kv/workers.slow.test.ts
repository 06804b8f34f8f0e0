import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import type { Profiler } from "node:inspector";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent, Client, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { needs } from "../../support/needs.ts";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { openSocketCount } from "../../support/processes/malformed-input.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { metricsOf } from "../../support/processes/scrape.ts";
import { kv } from "../../support/processes/shell.ts";
import { waitForWorkers } from "../../support/processes/cluster-status.ts";

interface Reply {
  readonly status: number;
  readonly text: string;
  /** The id of the process that took the request. */
  readonly by: string;
  readonly closes: boolean;
}

async function send(client: Client, line: string, body?: string | Buffer): Promise<Reply> {
  const [method = "", path = ""] = line.split(" ");
  const { statusCode, headers, ...rest } = await client.request({
    method,
    path,
    body: body ?? null,
  });
  const by = String(headers["kv-request-id"]).replace(/-\w+$/, "");
  const closes = headers["connection"] === "close";
  return { status: statusCode, text: await rest.body.text(), by, closes };
}

/** An orphan stays a zombie where nothing reaps it. */
function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return !existsSync("/proc") || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

describe("two members, of which n1 has two workers", () => {
  let cluster: Cluster;
  let url: string;
  let pids: readonly number[];
  const clients: Client[] = [];
  const open = (): Client => clients[clients.push(new Client(url)) - 1] as Client;
  const sumOf = async (name: string): Promise<number> =>
    ((await metricsOf(url)).get(name) ?? []).reduce((sum, value) => sum + value, 0);

  beforeAll(async () => {
    const nodeEnv = (id: string) => ({ KV_WORKERS: id === "n1" ? "2" : "0" });
    cluster = await startCluster({ nodes: 2, nodeEnv });
    url = cluster.node("n1").url;
    pids = await waitForWorkers(url, 2);
  });
  afterAll(async () => {
    await Promise.all(clients.map((client) => client.destroy()));
    await cluster?.stop();
  });

  test("both workers serve keys, and the member's metrics count every request once", async () => {
    const before = await sumOf("kv_requests_total");
    const replies: Reply[] = [];
    for (let at = 0; at < 8; at++)
      replies.push(await send(open(), `PUT /v1/kv/default/k${at}`, "v"));
    expect(replies.map(({ status }) => status)).toEqual(Array(8).fill(204));
    const workers = new Set(replies.map(({ by }) => by));
    expect([...workers]).toEqual(Array(2).fill(expect.stringMatching(/^n1-w/)));
    await expect.poll(() => sumOf("kv_requests_total")).toBe(before + 8);
    expect(await sumOf("kv_client_connections")).toBeGreaterThanOrEqual(8);
    expect(await sumOf("kv_workers")).toBe(2);
  });

  test.skipIf(!existsSync("/proc"))(
    "a worker keeps none of the member's database files open",
    () => {
      const logsOf = (pid: number | undefined): string[] =>
        spawnSync("ls", ["-l", `/proc/${pid}/fd`], { encoding: "utf8" }).stdout.match(
          /\/(\d+\.log|MANIFEST-\d+)/g,
        ) ?? [];
      expect(logsOf(cluster.node("n1").pid)).not.toEqual([]);
      expect(pids.flatMap(logsOf)).toEqual([]);
    },
  );

  test("the status and the routing table know only the members", async () => {
    for (const endpoint of cluster.urls) {
      const status = await (await fetch(`${endpoint}/v1/cluster`)).json();
      expect(status).toMatchObject({ role: "member", coordinators: [] });
    }
    const routing = await send(open(), "GET /v1/routing/default");
    expect(JSON.parse(routing.text)).toMatchObject({ node: "n1", direct: true });
    expect(await (await fetch(`${url}/console`)).text()).toContain("<html");
  });

  test("kv top sees the keys that the workers serve", async () => {
    let isMeasuring = true;
    const activity = send(open(), "GET /v1/debug/activity?seconds=1").finally(
      () => (isMeasuring = false),
    );
    const client = open();
    while (isMeasuring) await send(client, "GET /v1/kv/default/k1");
    expect(JSON.parse((await activity).text).hotKeys).toMatchObject([{ key: "k1" }]);
  });

  test("the metrics show a worker's stall", async () => {
    for (const pid of pids) process.kill(pid, "SIGSTOP");
    await sleep(1_500);
    for (const pid of pids) process.kill(pid, "SIGCONT");
    await expect.poll(() => sumOf("nodejs_eventloop_lag_max_seconds")).toBeGreaterThan(1);
  });

  test("profiles cover all three processes", async () => {
    const profileOf = async (kind: string): Promise<string> =>
      (await send(open(), `GET /v1/debug/${kind}-profile?seconds=1`)).text;
    const cpu = JSON.parse(await profileOf("cpu")) as Profiler.Profile;
    const { nodes, samples, timeDeltas } = cpu;
    expect(cpu.endTime - cpu.startTime).toBeGreaterThan(2_900_000);
    expect(new Set([...nodes.map(({ id }) => id), ...(samples ?? [])]).size).toBe(nodes.length);
    expect(timeDeltas?.length).toBe(samples?.length);
    expect((await profileOf("heap")).match(/"\(root\)"/g)).toHaveLength(3);
  });

  test("a killed worker is replaced, takes over connections, and delays no new bucket", async () => {
    const before = await sumOf("kv_requests_total");
    const [killed = 0] = pids;
    process.kill(killed, "SIGKILL");
    await waitFor("the log line", () => /a worker has ended/.exec(cluster.node("n1").log())?.[0]);
    const busy = Array.from({ length: 24 }, open);
    const round = () => Promise.all(busy.map((client) => send(client, "GET /v1/kv/default/k1")));
    await round();
    // The lease of the dead worker would last for 10 s.
    const created = await send(open(), "PUT /v1/buckets/feed?timeout=6000", '{"changes":"on"}');
    expect(created).toMatchObject({ status: 200 });
    pids = await waitForWorkers(url, 2, { without: [killed] });
    await expect.poll(async () => new Set((await round()).map(({ by }) => by)).size).toBe(2);
    expect(await sumOf("kv_requests_total")).toBeGreaterThan(before);
    expect(await sumOf("kv_worker_failures_total")).toBe(1);
  });

  test("SIGTERM to one worker replaces it, and is no failure", async () => {
    const [stopped = 0] = pids;
    process.kill(stopped, "SIGTERM");
    pids = await waitForWorkers(url, 2, { without: [stopped] });
    expect(await sumOf("kv_worker_failures_total")).toBe(1);
  });

  test.skipIf(!existsSync("/proc"))(
    "100 pipelined waiting reads do not take 100 of the member's descriptors",
    async () => {
      const descriptors = (): number => openSocketCount(cluster.node("n1").pid);
      const before = descriptors();
      const socket = connect(Number(new URL(url).port), "127.0.0.1");
      const get = (target: string): string => `GET ${target} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`;
      let responses = "";
      socket.on("data", (chunk) => (responses += String(chunk)));
      socket.write(get("/v1/kv/default/awaited?wait&timeout=30000").repeat(100));
      await send(open(), "GET /v1/debug/activity?seconds=1");
      expect(descriptors()).toBeLessThan(before + 20);
      await send(open(), "PUT /v1/kv/default/awaited", "v");
      await waitFor(
        "all responses",
        () => responses.match(/HTTP\/1.1 200/g)?.length === 100 || undefined,
      );
      socket.destroy();
    },
  );

  test("the member serves clients while all workers are paused, and then sends them back", async () => {
    for (const pid of pids) process.kill(pid, "SIGSTOP");
    const served = await waitFor("the member to take a connection", async () => {
      const client = new Client(url, { headersTimeout: 500 });
      clients.push(client);
      return send(client, "GET /v1/kv/default/k1").then(
        (reply) => ({ client, reply }),
        () => undefined,
      );
    });
    expect(served.reply).toMatchObject({ status: 200, by: "n1", closes: false });
    for (const pid of pids) process.kill(pid, "SIGCONT");
    await expect.poll(async () => (await send(served.client, "GET /livez")).by).toMatch(/^n1-w/);
  });

  test("the status reports a worker that is killed three times in a row", async () => {
    const failing = async (): Promise<unknown> =>
      ((await (await fetch(`${url}/v1/cluster`)).json()) as { failingWorkers?: number })
        .failingWorkers;
    expect(await failing()).toBeUndefined();
    const [spared] = pids;
    for (let kills = 0; kills < 3; kills++) {
      const victim = pids.find((pid) => pid !== spared) as number;
      process.kill(victim, "SIGKILL");
      if (kills === 2) await waitFor("the report", () => failing().catch(() => undefined));
      pids = await waitFor("a replacement", async () => {
        const ready = await waitForWorkers(url, 2).catch(() => [victim]);
        return ready.includes(victim) ? undefined : ready;
      });
    }
  });

  test("SIGTERM to the process group ends a waiting read and a change stream cleanly", async () => {
    const waiting = send(open(), "GET /v1/kv/default/absent?wait&timeout=30000");
    const headers = { accept: "text/event-stream" };
    const stream = await open().request({ method: "GET", path: "/v1/changes/feed", headers });
    await send(open(), "PUT /v1/kv/feed/announced", "v");
    let events = "";
    const ended = once(
      stream.body.on("data", (chunk) => (events += String(chunk))),
      "end",
    );
    await expect.poll(() => events).toContain("announced");
    expect(await cluster.node("n1").stop()).toEqual({ code: 0, signal: null });
    expect(await waiting).toMatchObject({ status: 404, closes: true });
    await ended;
    expect(cluster.node("n1").log()).not.toContain("drain timed out");
  });

  test("workers die with their member after SIGKILL, and the port is free", async () => {
    const node = cluster.node("n1");
    await node.restart();
    pids = await waitForWorkers(url, 2);
    node.expectExit();
    process.kill(node.pid, "SIGKILL");
    await waitFor("the workers to exit", () => (pids.some(isRunning) ? undefined : true));
    const [error] = await once(connect(Number(new URL(url).port), "127.0.0.1"), "error");
    expect(error).toMatchObject({ code: "ECONNREFUSED" });
  });
});

describe.skipIf(!needs("openssl"))("one member with two workers, TLS and users", () => {
  let folder: string;
  let ca: CertificateAuthority;
  let cluster: Cluster;
  let url: string;
  const tlsOf = (user: string | undefined) => {
    const { cert, key } = user === undefined ? {} : ca.issue("DNS:client", user);
    const own = cert && key ? { cert: readFileSync(cert), key: readFileSync(key) } : {};
    return { connect: { ca: readFileSync(ca.ca), ...own } };
  };

  beforeAll(async () => {
    folder = await mkdtemp(folderPrefix("test"));
    ca = CertificateAuthority.create(folder, "authority");
    const { cert, key } = ca.issue("IP:127.0.0.1");
    setGlobalDispatcher(new Agent(tlsOf("root")));
    const users = { root: { role: "operator" }, slow: { role: "writer", requestsPerSecond: 20 } };
    await writeFile(join(folder, "users.json"), JSON.stringify({ users }));
    cluster = await startCluster({
      nodes: 1,
      nodeOptions: { workers: "2", users: join(folder, "users.json"), tlsClients: "verified" },
      nodeEnv: () => ({ KV_TLS_CA: ca.ca, KV_TLS_CERT: cert, KV_TLS_KEY: key }),
    });
    url = cluster.node("n1").url;
    await waitForWorkers(url, 2);
  });
  afterAll(async () => {
    await cluster?.stop();
    await rm(folder, { recursive: true, force: true });
  });

  test("the member sees the certificate and the address of a relayed request", async () => {
    const [root, slow, nobody] = ["root", "slow", undefined].map(
      (user) => new Client(url, { ...tlsOf(user), localAddress: "127.0.0.1" }),
    ) as [Client, Client, Client];
    expect((await send(root, "PUT /v1/buckets/made", "{}")).status).toBe(200);
    expect((await send(slow, "PUT /v1/buckets/denied", "{}")).status).toBe(403);
    expect((await send(nobody, "GET /v1/cluster")).text).toContain("no certificate was sent");
    expect((await send(nobody, "GET /readyz")).status).toBe(200);
    expect((await send(root, "PUT /v1/kv/made/k", "v")).status).toBe(204);
    const audited = (): readonly object[] =>
      cluster
        .node("n1")
        .log()
        .split("\n")
        .filter((line) => line.includes('"audit"'))
        .map((line) => JSON.parse(line));
    const line = { node: "n1", address: "127.0.0.1" };
    await expect
      .poll(audited)
      .toEqual(
        expect.arrayContaining([
          expect.objectContaining({ ...line, user: "root", route: "/v1/buckets/{bucket}" }),
          expect.objectContaining({ ...line, user: "slow", audit: "denied" }),
          expect.objectContaining({ ...line, user: "root", route: "/v1/kv/{bucket}/{key}" }),
        ]),
      );
    await Promise.all([root, slow, nobody].map((client) => client.destroy()));
  });

  test("a certificate identifies no user if a proxy has sent the request", async () => {
    for (const path of ["/v1/cluster", "/v1/kv/made/k"]) {
      const statusWith = async (name: string): Promise<number> =>
        (await fetch(url + path, { method: "HEAD", headers: { [name]: "x" } })).status;
      const names = ["kv-request-id", "quorate-proxy", "x-forwarded-for"];
      expect(await Promise.all(names.map(statusWith))).toEqual([200, 401, 401]);
    }
  });

  test("with the option that the 401 names, a proxied request acts as the certificate's user", async () => {
    const headers = { "x-forwarded-for": "192.0.2.7" };
    const refusal = await fetch(`${url}/v1/cluster`, { headers });
    expect(await refusal.text()).toContain("--proxied-certificates accept");
    const { cert, key } = ca.issue("IP:127.0.0.1");
    await using accepting = await startCluster({
      nodes: 1,
      nodeOptions: {
        workers: "1",
        initialUsers: join(folder, "users.json"),
        tlsClients: "verified",
        proxiedCertificates: "accept",
        drainNoticeMs: "0",
      },
      nodeEnv: () => ({ KV_TLS_CA: ca.ca, KV_TLS_CERT: cert, KV_TLS_KEY: key }),
    });
    const statusOf = async (path: string): Promise<number> =>
      (await fetch(accepting.node("n1").url + path, { method: "HEAD", headers })).status;
    await expect
      .poll(() => Promise.all(["/v1/cluster", "/v1/kv/default/k"].map(statusOf)), {
        timeout: 60_000,
      })
      .toEqual([200, 404]);
  });

  test("a rate limit of 20 is one limit, for one connection and for six", async () => {
    const tls = tlsOf("slow");
    const clients = Array.from({ length: 6 }, () => new Client(url, tls));
    const startedAt = performance.now();
    const [first] = clients as [Client];
    const value = Buffer.alloc(300_000, "x");
    expect((await send(first, "PUT /v1/kv/default/large", value)).status).toBe(204);
    expect((await send(first, "GET /v1/kv/default/large")).text).toBe(value.toString());
    for (let at = 2; at < 20; at++)
      expect((await send(first, "GET /v1/kv/default/no")).status).toBe(404);
    let served = 0;
    for (const client of clients) {
      for (let at = 0; at < 10; at++)
        served += +((await send(client, "GET /v1/kv/default/no")).status === 404);
    }
    expect(served).toBeLessThanOrEqual(1 + (20 * (performance.now() - startedAt)) / 1_000);
    await Promise.all(clients.map((client) => client.destroy()));
  });

  test("old and new workers use the member's users, also once the file is unusable", async () => {
    const file = join(folder, "users.json");
    const [killed = 0] = await waitForWorkers(url, 2);
    await writeFile(
      file,
      JSON.stringify({ users: { root: { role: "operator" }, late: { role: "writer" } } }),
    );
    await waitFor("the reload", () => /users were renewed/.exec(cluster.node("n1").log())?.[0]);
    await writeFile(file, "{");
    process.kill(killed, "SIGKILL");
    await waitForWorkers(url, 2, { without: [killed] });
    const tls = tlsOf("late");
    const clients = Array.from({ length: 6 }, () => new Client(url, tls));
    const replies: Reply[] = [];
    for (const client of clients) replies.push(await send(client, "PUT /v1/kv/default/k", "v"));
    expect(replies.map(({ status }) => status)).toEqual(Array(6).fill(204));
    expect(new Set(replies.map(({ by }) => by)).size).toBe(2);
    await Promise.all(clients.map((client) => client.destroy()));
  });
});

test.for([
  [["--workers", "17"], "neither auto nor an integer from 0 to 16"],
  [["--workers", "2", "--role", "coordinator"], "--workers is only for members"],
] as const)("kv serve %s is refused", async ([flags, message]) => {
  const { stderr } = await kv(["serve", "--peers", "n1=127.0.0.1:7180", ...flags]);
  expect(stderr).toContain(message);
});
