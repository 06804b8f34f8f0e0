// Writes without a write id wait in the sockets of a frozen process, and their callers give up. None may be applied.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { connect, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { Agent, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority } from "../../support/processes/certificate-authority.ts";
import { waitForWorkers } from "../../support/processes/cluster-status.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";
import { waitFor } from "../../support/processes/real-kv.ts";

const FREEZE_MS = 400;
const MODES = ["lww", "siblings", "strong"] as const;
const PATIENT = "timeout=30000";

function requestOf(line: string, body: string): string {
  return `${line} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

function writesOf(key: string): readonly string[] {
  const puts = (bucket: string): string =>
    JSON.stringify({
      operations: [key, `${key}-2`].map((one) => ({ op: "put", bucket, key: one, value: "v" })),
    });
  return [
    ...MODES.map((mode) => requestOf(`PUT /v1/kv/${mode}/${key}`, "v")),
    ...MODES.map((mode) => requestOf("POST /v1/batch", puts(mode))),
    requestOf(`PUT /v1/kv/lww/${key}-large`, "v".repeat(40_000)),
    requestOf(`POST /v1/kv/strong/${key}-counter?increment=1`, ""),
    requestOf("POST /v1/transaction", puts("strong")),
  ];
}

describe.for([
  { name: "one process", workers: 0, hasTls: false },
  { name: "a worker and TLS", workers: 1, hasTls: true },
])("a node with $name", ({ workers, hasTls }) => {
  let folder: string;
  let cluster: Cluster;
  let url: string;
  let ca: Buffer | undefined;
  /** The process that has the clients' connections. */
  let serving: number;

  beforeAll(async () => {
    folder = await mkdtemp(folderPrefix("test"));
    const env: Record<string, string> = { KV_WORKERS: String(workers) };
    if (hasTls) {
      const authority = CertificateAuthority.create(folder, "ca");
      const { cert, key } = authority.issue("IP:127.0.0.1");
      Object.assign(env, { KV_TLS_CA: authority.ca, KV_TLS_CERT: cert, KV_TLS_KEY: key });
      ca = readFileSync(authority.ca);
      setGlobalDispatcher(new Agent({ connect: { ca } }));
    }
    cluster = await startCluster({ nodes: 1, nodeEnv: () => env });
    ({ url, pid: serving } = cluster.node("n1"));
    for (const mode of MODES) {
      const body = JSON.stringify({ mode });
      await fetch(`${url}/v1/buckets/${mode}?${PATIENT}`, { method: "PUT", body });
    }
    if (workers > 0) [serving = serving] = await waitForWorkers(url, workers);
    await waitFor("transactions to be available", async () => {
      const body = JSON.stringify({ operations: [{ op: "delete", bucket: "strong", key: "k" }] });
      return (await fetch(`${url}/v1/transaction`, { method: "POST", body })).ok || undefined;
    });
  });

  afterAll(async () => {
    await cluster?.stop();
    await rm(folder, { recursive: true, force: true });
  });

  /** A connection that has been used, like one from a pool. */
  async function open(): Promise<Socket> {
    const address = { host: "127.0.0.1", port: Number(new URL(url).port) };
    const socket = hasTls ? connectTls({ ...address, ca }) : connect(address);
    socket.write(requestOf(`DELETE /v1/kv/lww/k?${PATIENT}`, ""));
    const [response] = await once(socket, "data");
    if (!String(response).includes("Connection: close")) return socket.pause();
    // The member has served it, because its worker was slow.
    socket.destroy();
    return open();
  }

  async function whileFrozen(pid: number, action: () => void): Promise<void> {
    process.kill(pid, "SIGSTOP");
    await sleep(FREEZE_MS);
    action();
    await sleep(FREEZE_MS);
    process.kill(pid, "SIGCONT");
  }

  /** To the node, a half-close is a close, but the test can wait for the response. */
  async function abandon(pid: number, requests: readonly string[]): Promise<readonly string[]> {
    const sockets = await Promise.all(requests.map(open));
    await whileFrozen(pid, () => requests.forEach((request, at) => sockets[at]?.end(request)));
    return Promise.all(sockets.map((socket) => text(socket)));
  }

  test("drops single writes, batches and transactions that were abandoned while it was frozen", async () => {
    for (const response of await abandon(serving, writesOf("gone")))
      expect.soft(response).toContain("its client has closed the connection");
    for (const mode of MODES) {
      const listed = await fetch(`${url}/v1/kv/${mode}/?prefix=gone&${PATIENT}`);
      expect(await listed.json()).toMatchObject({ keys: [] });
    }
  });

  test("drops an abandoned change of a bucket, which a worker relays, whichever process was frozen", async () => {
    for (const pid of new Set([serving, cluster.node("n1").pid])) {
      const [response] = await abandon(pid, [requestOf("PUT /v1/buckets/gone", "{}")]);
      expect(response).toContain("its client has closed the connection");
    }
  });

  test("still serves a write whose client waits, and a read whose client has half-closed", async () => {
    const [writer, reader] = await Promise.all([open(), open()]);
    await whileFrozen(serving, () => {
      writer.write(requestOf(`PUT /v1/kv/lww/kept?${PATIENT}`, "v"));
      reader.end(requestOf(`GET /v1/kv/lww/k?${PATIENT}`, ""));
    });
    expect(String(await once(writer.resume(), "data"))).toContain("HTTP/1.1 204");
    expect(await text(reader)).toContain("key-not-found");
    writer.destroy();
  });
});
