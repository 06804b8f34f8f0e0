// Exit codes of kv: 2 = usage error, 7 = forbidden, 8 = unreachable.
import { once } from "node:events";
import {
  copyFile,
  mkdir,
  mkdtemp,
  readFile,
  rename,
  rm,
  symlink,
  writeFile,
} from "node:fs/promises";
import { connect as connectPlain } from "node:net";
import { join } from "node:path";
import { connect as connectTls, type ConnectionOptions, type TLSSocket } from "node:tls";
import { Agent, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { hasCode, KvClient } from "../../src/client/client.ts";
import {
  CertificateAuthority,
  type IssuedCertificate,
} from "../support/processes/certificate-authority.ts";
import {
  memberStates,
  startCluster,
  waitConnected,
  type Cluster,
} from "../support/processes/cluster.ts";
import type { ClusterNode } from "../support/processes/cluster-node.ts";
import { waitUntilHealthy } from "../support/processes/healthy.ts";
import { folderPrefix } from "../support/processes/leftovers.ts";
import { needs } from "../support/needs.ts";
import { waitFor } from "../support/processes/real-kv.ts";
import { kv } from "../support/processes/shell.ts";

const LOOPBACK = "IP:127.0.0.1";

describe.skipIf(!needs("openssl"))("three nodes with TLS that verify their clients", () => {
  let folder: string;
  let testCa: CertificateAuthority;
  let otherCa: CertificateAuthority;
  let clientCertificate: IssuedCertificate;
  let cluster: Cluster;

  beforeAll(async () => {
    folder = await mkdtemp(folderPrefix("test"));
    testCa = CertificateAuthority.create(folder, "authority");
    otherCa = CertificateAuthority.create(folder, "foreign");
    clientCertificate = testCa.issue("DNS:a-client");
    for (const id of ["n1", "n2", "n3"]) await mount(id, testCa.issue(LOOPBACK));
    await trust(testCa);
    cluster = await startCluster({
      nodes: 3,
      // A node that waited for a silent client's handshake to time out would be killed instead of stopping cleanly.
      nodeOptions: {
        clientHeadersTimeoutMs: "600000",
        clientRequestTimeoutMs: "600000",
        drainTimeoutMs: "600000",
      },
      nodeEnv: (id) => ({
        KV_TLS_CA: join(folder, id, "ca.crt"),
        KV_TLS_CLIENTS: "verified",
        KV_TLS_CERT: join(folder, id, "tls.crt"),
        KV_TLS_KEY: join(folder, id, "tls.key"),
      }),
    });
  });
  afterAll(async () => {
    await cluster?.stop();
    await rm(folder, { recursive: true, force: true });
  });

  /** Mounts the files as Kubernetes mounts a Secret: as symlinks through a directory symlink that is swapped atomically. */
  async function mount(
    id: string,
    { cert, key }: IssuedCertificate,
    ca = testCa.ca,
  ): Promise<void> {
    const at = join(folder, id);
    await mkdir(at, { recursive: true });
    const version = await mkdtemp(join(at, "..version-"));
    await copyFile(cert, join(version, "tls.crt"));
    await copyFile(key, join(version, "tls.key"));
    await copyFile(ca, join(version, "ca.crt"));
    await symlink(version, join(at, "..data-new"));
    await rename(join(at, "..data-new"), join(at, "..data"));
    for (const name of ["tls.crt", "tls.key", "ca.crt"]) {
      await symlink(join("..data", name), join(at, name)).catch(() => undefined);
    }
  }

  const runKv = (
    argv: readonly string[],
    files: Partial<IssuedCertificate> & { readonly ca?: string; readonly "token-file"?: string },
    nodeId = "n1",
  ) =>
    kv([
      ...argv,
      ...(argv.includes("-e") ? [] : ["-e", cluster.node(nodeId).url]),
      ...Object.entries(files).flatMap(([name, file]) => [`--${name}`, file]),
    ]);

  test("kv writes through one node and reads through another, and kv status reports a healthy cluster", async () => {
    const env = {
      KV_CA: testCa.ca,
      KV_CERT: clientCertificate.cert,
      KV_KEY: clientCertificate.key,
    };
    const put = await kv(["put", "k", "v", "-w", "3", "-e", cluster.node("n1").url], { env });
    expect(put.stderr).toContain("3 acknowledged");
    const get = await kv(["get", "k", "-e", cluster.node("n2").url], { env });
    expect(get.stdout.toString()).toBe("v");
    const status = await waitUntilHealthy({ ...env, KV_ENDPOINTS: cluster.urls.join() });
    expect(status).toContain("3 of 3 endpoints ready");
  });

  test("a client with a missing or untrusted certificate is rejected with the reason", async () => {
    const none = await runKv(["put", "k", "x"], { ca: testCa.ca });
    expect(none).toMatchObject({ exitCode: 7 });
    expect(none.stderr).toContain("no certificate was sent [forbidden]");
    const wrong = await runKv(["get", "k"], { ca: testCa.ca, ...otherCa.issue(LOOPBACK) });
    expect(wrong).toMatchObject({ exitCode: 7 });
    expect(wrong.stderr).toMatch(/the certificate was rejected: \w+ \[forbidden\]/);
  });

  test("a TLS session without a client certificate is still rejected when it is resumed", async () => {
    const first = await dial(cluster.node("n1").url, { ca: await readText(testCa.ca) });
    const session = once(first, "session");
    expect(await statusOf(first, "/v1/cluster")).toBe(403);
    const [ticket] = (await session) as [Buffer];
    const again = await dial(cluster.node("n1").url, {
      ca: await readText(testCa.ca),
      session: ticket,
    });
    expect(again.isSessionReused()).toBe(true);
    expect(await statusOf(again, "/v1/cluster")).toBe(403);
  });

  test("the client certificate identifies the user, unless the request has a token", async () => {
    const [users, token] = [join(folder, "users.json"), join(folder, "token")];
    // "issued" is the common name in every certificate of the test CA.
    await kv([
      "user",
      "add",
      "issued",
      "--role",
      "reader",
      "--all-buckets",
      "--no-token",
      "--users",
      users,
    ]);
    const { stdout } = await kv([
      "user",
      "add",
      "shop",
      "--role",
      "writer",
      "--all-buckets",
      "--users",
      users,
    ]);
    await writeFile(token, stdout);
    await cluster.node("n3").restart({ env: { KV_USERS: users } });
    await waitConnected(cluster.node("n3"));
    const own = { ca: testCa.ca, ...clientCertificate };
    expect(await runKv(["get", "k"], own, "n3")).toMatchObject({ exitCode: 0 });
    const put = await runKv(["put", "k", "x"], own, "n3");
    expect(put).toMatchObject({ exitCode: 7 });
    expect(put.stderr).toContain(
      "'issued' has the role reader, but this request needs writer [forbidden]",
    );
    const trusted = { ...own, "token-file": token };
    expect(await runKv(["put", "k", "x"], trusted, "n3")).toMatchObject({ exitCode: 0 });
    // Only n3 has a users file, so kv status warns about the other nodes.
    const { stdout: status } = await runKv(["status", "-e", cluster.urls.join()], own);
    expect(status.toString()).toContain(
      "n1 does not authenticate users and allows every operation",
    );
    await cluster.node("n3").restart();
    await waitConnected(cluster.node("n3"));
  });

  test("a member that restarts without --tls-clients verified serves nobody, and kv status names it", async () => {
    const n3 = cluster.node("n3");
    await n3.stop();
    n3.start({ env: { KV_TLS_CLIENTS: "any" } });
    await waitFor("the refusal", () => /refuses all clients/.exec(n3.log())?.[0]);
    const status = async (): Promise<string> =>
      String((await runKv(["status"], { ca: testCa.ca, ...clientCertificate })).stdout);
    await expect.poll(status, { timeout: 60_000 }).toContain("n3 refuses all clients");
    const response = await fetch(`${n3.url}/v1/kv/default/k`);
    expect(await response.json()).toMatchObject({ status: 503, reason: "unprotected" });
    await n3.restart();
    await waitConnected(n3);
  });

  test("health probes and error pages need no client certificate", async () => {
    for (const path of ["/livez", "/readyz", "/v1/errors/forbidden"]) {
      const socket = await dial(cluster.node("n1").url, { ca: await readText(testCa.ca) });
      expect(await statusOf(socket, path)).toBe(200);
    }
  });

  test("a client that does not trust the CA fails with not-applied, and kv suggests --ca", async () => {
    const result = await runKv(["put", "k", "x"], {});
    expect(result).toMatchObject({ exitCode: 8 });
    expect(result.stderr).toMatch(/certificate is not trusted: https.*\[certificate-untrusted\]/);
    expect(result.stderr).toContain("--ca");
    await using untrusted = new KvClient({ endpoints: cluster.urls });
    const error: unknown = await untrusted.put("k", "x").catch((reason: unknown) => reason);
    expect(hasCode(error, "certificate-untrusted") && error.outcome).toBe("not-applied");
  });

  test("a plain HTTP request gets a plain HTTP error that says to use https", async () => {
    const url = cluster.node("n1").url.replace("https", "http");
    const { exitCode, stderr } = await kv(["put", "k", "x", "-e", url]);
    expect(stderr).toContain("this port speaks only TLS: use https:// [request-invalid]");
    expect(exitCode).toBe(2);
  });

  test("a stopping node does not wait for a client that never starts its TLS handshake", async () => {
    const { hostname, port } = new URL(cluster.node("n3").url);
    const silent = connectPlain(Number(port), hostname);
    await once(silent, "connect");
    expect(await cluster.node("n3").stop()).toEqual({ code: 0, signal: null });
    await cluster.node("n3").restart();
  });

  test("a peer without TLS, or without a member's certificate, cannot connect", async () => {
    const [n1, n3] = [cluster.node("n1"), cluster.node("n3")];
    const untrusted = otherCa.issue(LOOPBACK);
    const names = ["KV_TLS_CA", "KV_TLS_CLIENTS", "KV_TLS_CERT", "KV_TLS_KEY"];
    const plain = Object.fromEntries(names.map((name) => [name, undefined]));
    for (const [issued, env, loggedByN1, loggedByN3] of [
      // n3 starts with: a certificate from another CA; a trusted certificate for the wrong name; no TLS.
      [untrusted, {}, /unable to verify/, /refused: the certificate was rejected/],
      [clientCertificate, {}, /does not match/, /refused: .* does not match/],
      [clientCertificate, plain, /wrong version number/, /other side closed/],
    ] as const) {
      await n3.stop();
      await mount("n3", issued);
      n3.start({ env });
      await waitForLog(n1, loggedByN1);
      await waitForLog(n3, loggedByN3);
      expect((await memberStates(n1)).get("n3")).toBe("unreachable");
    }
    await mount("n3", testCa.issue(LOOPBACK));
    await n3.restart();
    await waitConnected(n3);
  });

  test("a renewed certificate is loaded without a restart, but ignored if its key does not match", async () => {
    const servedSerial = async () => {
      const socket = await dial(cluster.node("n1").url, { ca: await readText(testCa.ca) });
      const { serialNumber } = socket.getPeerCertificate();
      socket.destroy();
      return serialNumber;
    };
    const before = await servedSerial();
    const [renewed, other] = [testCa.issue(LOOPBACK), testCa.issue(LOOPBACK)];
    await mount("n1", { cert: renewed.cert, key: other.key });
    await waitForLog(cluster.node("n1"), /the new certificates cannot be used/);
    expect(await servedSerial()).toBe(before);
    await mount("n1", renewed);
    await waitFor(
      "the new certificate to be served",
      async () => (await servedSerial()) !== before || undefined,
    );
  });

  test("the CA is rotated in three steps without a restart", async () => {
    const both = join(folder, "both.pem");
    await writeFile(both, (await readText(testCa.ca)) + (await readText(otherCa.ca)));
    const nodes = Object.values(cluster.nodes);
    const mountOnAll = async (issuer: CertificateAuthority, ca: string) => {
      const renewals = nodes.map((one) => renewalsOf(one));
      for (const { id } of nodes) await mount(id, issuer.issue(LOOPBACK), ca);
      await waitFor(
        "all have renewed",
        () => nodes.every((one, at) => renewalsOf(one) > (renewals[at] ?? 0)) || undefined,
      );
    };
    // Trust both CAs, switch to certificates from the new one, then trust only the new one.
    await mountOnAll(testCa, both);
    await mountOnAll(otherCa, both);
    await mountOnAll(otherCa, otherCa.ca);
    await trust(otherCa);
    // A restart forces new connections in both directions.
    await cluster.node("n3").restart();
    for (const one of nodes) await waitConnected(one);
    // A client certificate from the old CA is now rejected.
    const oldCertificate = { ca: otherCa.ca, ...clientCertificate };
    expect(await runKv(["get", "k"], oldCertificate)).toMatchObject({ exitCode: 7 });
  });
});

function renewalsOf(node: ClusterNode): number {
  return node.log().split("the certificates were renewed").length - 1;
}

/** Waits until the node's log matches. */
async function waitForLog(node: ClusterNode, what: RegExp): Promise<void> {
  await waitFor(`${String(what)} of ${node.id}`, () => what.test(node.log()) || undefined);
}

const readText = (file: string): Promise<string> => readFile(file, "utf8");

/** Makes the tests' own `fetch` calls trust this CA and present a certificate from it. */
async function trust(testCa: CertificateAuthority): Promise<void> {
  const { cert, key } = testCa.issue("DNS:the-tests");
  const connect = {
    ca: await readText(testCa.ca),
    cert: await readText(cert),
    key: await readText(key),
  };
  setGlobalDispatcher(new Agent({ connect }));
}

async function dial(url: string, options: ConnectionOptions): Promise<TLSSocket> {
  const { hostname: host, port } = new URL(url);
  const socket = connectTls({ ...options, host, port: Number(port) });
  await once(socket, "secureConnect");
  return socket;
}

/** Sends one GET with Connection: close, and returns its status. */
async function statusOf(socket: TLSSocket, path: string): Promise<number> {
  socket.write(`GET ${path} HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n`);
  const [head] = (await once(socket, "data")) as [Buffer];
  return Number(head.toString("latin1").split(" ")[1]);
}
