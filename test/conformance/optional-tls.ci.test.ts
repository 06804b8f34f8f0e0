import { once } from "node:events";
import type { Server } from "node:https";
import { connect, type AddressInfo, type Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { Client } from "undici";
import { describe, expect, onTestFinished, test } from "vitest";
import type { HttpApi, HttpApiOptions } from "../../src/node/http/http-api.ts";
import { send } from "../support/http/raw-http.ts";
import { needs } from "../support/needs.ts";
import { fetchFrom, startApi } from "../unit/node/http/api.ts";
import { issueCertificates } from "./support/certificates.ts";

describe.skipIf(!needs("openssl"))(
  "a server that accepts both TLS and plaintext connections",
  () => {
    async function listen(
      headersTimeout = 60_000,
    ): Promise<{ server: Server; port: number; ca: string }> {
      const [certificates] = await issueCertificates("IP:127.0.0.1");
      const server = certificates.createServer({ headersTimeout, allowPlaintext: true });
      server.on("request", (request, response) => {
        response.setHeader("tls", String(request.socket instanceof TLSSocket));
        request.pipe(response);
      });
      server.listen(0, "127.0.0.1");
      await once(server, "listening");
      onTestFinished(() => {
        server.closeAllConnections();
        server.close();
      });
      const { port } = server.address() as AddressInfo;
      return { server, port, ca: certificates.credentials.ca ?? "" };
    }

    test("serves HTTP and HTTPS on one port without corrupting bodies", async () => {
      const { port, ca } = await listen();
      const body = Buffer.alloc(3 * 1024 * 1024, "quorate");
      for (const [protocol, isSecure] of [
        ["http", "false"],
        ["https", "true"],
      ]) {
        const client = new Client(`${protocol}://127.0.0.1:${port}`, { connect: { ca } });
        for (const sent of [body, Buffer.from("small"), body]) {
          const response = await client.request({ method: "PUT", path: "/", body: sent });
          expect(response.headers["tls"]).toBe(isSecure);
          expect(sent.equals(Buffer.from(await response.body.arrayBuffer()))).toBe(true);
        }
        await client.close();
      }
    });

    test("accepts a request that arrives byte by byte", async () => {
      const { port } = await listen();
      const socket = connect(port, "127.0.0.1");
      for (const byte of "GET / HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n") {
        socket.write(byte);
        await new Promise(setImmediate);
      }
      const [head] = (await once(socket, "data")) as [Buffer];
      expect(head.toString("latin1")).toMatch(/^HTTP\/1.1 200 OK\r\ntls: false/);
      socket.destroy();
    });

    test("closes connections that send nothing", async () => {
      const { port } = await listen(/* headersTimeout */ 100);
      const [silent, ended] = [connect(port, "127.0.0.1"), connect(port, "127.0.0.1")];
      ended.end();
      await Promise.all([silent, ended].map((socket) => once(socket.resume(), "close")));
      expect([silent.readableEnded, ended.readableEnded]).toEqual([true, true]);
    });

    test("keeps serving after a client resets a connection before its first byte", async () => {
      const { server, port } = await listen();
      const broken = connect(port, "127.0.0.1");
      const [[accepted]] = await Promise.all([once(server, "connection"), once(broken, "connect")]);
      broken.resetAndDestroy();
      // `events.once` would add an error listener, and hide the lack of one in the server.
      await new Promise((resolve) => (accepted as Socket).once("close", resolve));
      expect(server.listening).toBe(true);
      expect(await send({ port, target: "/" })).toMatchObject({ status: 200 });
    });
  },
);

describe.skipIf(!needs("openssl"))("a client port where TLS is optional", () => {
  const openWith = async (options: Partial<HttpApiOptions>): Promise<HttpApi> => {
    const [certificates] = await issueCertificates("IP:127.0.0.1");
    return startApi({ certificates, options: { tlsOptional: "clients", ...options } });
  };
  const BUCKETS = "/v1/buckets";

  test("rejects plaintext clients when client certificates are required", async () => {
    const [open, verified] = [await openWith({}), await openWith({ tlsClients: "verified" })];
    expect((await fetchFrom(open, BUCKETS)).status).toBe(200);
    const refused = await fetchFrom(verified, BUCKETS);
    expect([refused.status, await refused.text()]).toEqual([
      403,
      expect.stringContaining("no certificate was sent"),
    ]);
    await Promise.all([open.drain(), verified.drain()]);
  });

  test("rejects DNS rebinding, as a plaintext port does", async () => {
    const api = await openWith({});
    // The headers that a page sends after its owner has pointed its DNS name at this node.
    const headers = { host: "page.example.com", origin: "http://page.example.com" };
    const response = await send({ port: api.address.port, target: BUCKETS, headers });
    expect([response.status, response.body]).toEqual([
      403,
      expect.stringContaining("--public-names"),
    ]);
    await api.drain();
  });

  test("drains without waiting for a connection that has sent nothing", async () => {
    const api = await openWith({ clientHeadersTimeoutMs: 60_000 });
    const silent = connect(api.address.port, "127.0.0.1");
    await once(silent, "connect");
    // Once a later request has been served, the silent connection has been accepted.
    await fetchFrom(api, BUCKETS);
    const ended = once(silent.resume(), "close");
    await api.drain();
    await ended;
    expect(silent.destroyed).toBe(true);
  });
});
