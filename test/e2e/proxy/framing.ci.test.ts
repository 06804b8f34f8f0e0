// One request in each framing that HTTP allows, to a real node and through each proxy.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parseRaw, send } from "../../support/http/raw-http.ts";
import { needs } from "../../support/needs.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { PROJECT } from "../../support/project.ts";
import { HAPROXY, NGINX } from "../../support/proxy/proxy-programs.ts";
import { startProxy, type ProxyProgram, type RunningProxy } from "../../support/proxy/proxy.ts";

/** The headers that frame a body, the bytes that follow them, and the HTTP version if it is not 1.1. */
type Framing = (body: string) => readonly [headers: string, bytes: string, version?: string];

const HOST = "Host: kv\r\n";
const CHUNKED = `${HOST}Transfer-Encoding: chunked\r\n`;
const lengthOf = (body: string): string => `Content-Length: ${body.length}\r\n`;
const chunksOf = (body: string, extension = ""): string =>
  `${body.replace(/./g, `1${extension}\r\n$&\r\n`)}0\r\n`;

const FRAMINGS: Readonly<Record<string, Framing>> = {
  "a length": (body) => [HOST + lengthOf(body), body],
  "no length if the body is empty": (body) => [HOST + (body && lengthOf(body)), body],
  "a length with leading zeros": (body) => [`${HOST}Content-Length: 00${body.length}\r\n`, body],
  chunks: (body) => [CHUNKED, `${chunksOf(body)}\r\n`],
  "chunks in upper case": (body) => [CHUNKED.toUpperCase(), `${chunksOf(body)}\r\n`],
  "chunk extensions": (body) => [CHUNKED, `${chunksOf(body, ";a=b")}\r\n`],
  "a trailer": (body) => [`${CHUNKED}Trailer: X-Sum\r\n`, `${chunksOf(body)}X-Sum: 1\r\n\r\n`],
  "chunks after 100 Continue": (body) => [
    `${CHUNKED}Expect: 100-continue\r\n`,
    `${chunksOf(body)}\r\n`,
  ],
  "an unknown expectation": (body) => [`${HOST}${lengthOf(body)}Expect: tea\r\n`, body],
  "HTTP/1.0": (body) => [HOST + lengthOf(body), body, "1.0"],
  "HTTP/1.0 without a host": (body) => [lengthOf(body), body, "1.0"],
};

const GET_K = '{"operations":[{"op":"get","key":"none"}]}';
/** In this order: the request, its body, and the response's status and a part of its body. */
const STEPS = [
  ["PUT /v1/kv/s/k", "", 204, ""],
  ["PUT /v1/kv/s/k", "41", 204, ""],
  ["POST /v1/kv/s/k?increment=1", "", 200, "42"],
  ["PATCH /v1/kv/s/k?ttl=600", "", 204, ""],
  ["DELETE /v1/kv/s/k", "x", 400, "must not have a body"],
  ["GET /v1/kv/s/k", "x", 400, "must not have a body"],
  ["GET /v1/kv/s/k", "", 200, "42"],
  ["GET /v1/kv/s/k?wait", "", 200, "42"],
  ["HEAD /v1/kv/s/k", "", 200, ""],
  ["GET /v1/kv/s/?prefix=", "", 200, '"key":"k"'],
  ["POST /v1/batch", GET_K, 207, '"status":404'],
  ["DELETE /v1/kv/s/k", "", 204, ""],
  ["GET /v1/kv/s/k", "", 404, "key-not-found"],
] as const;

/** The manual's configuration for a proxy of one's own. Nothing listens at its first two addresses. */
const PLAIN_NGINX: ProxyProgram = {
  ...NGINX,
  name: "the manual's plain nginx",
  generate: ({ listen, nodes: [node] }) => {
    const page = readFileSync(join(PROJECT, "docs/operate/proxies.md"), "utf8");
    const [, block = ""] = /^```nginx\n(.*?)^```$/ms.exec(page) ?? [];
    expect(block.trimEnd().split("\n")).toHaveLength(11);
    const local = block
      .replace("listen 127.0.0.1:8080;", `listen ${listen}; location = /healthz { return 200; }`)
      .replace(/10\.0\.0\.([12]):7080/g, `127.0.0.1$1:${node?.address.port}`)
      .replace("10.0.0.3:7080", `127.0.0.1:${node?.address.port}`);
    const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
      (it) => `${it}_temp_path ${it};`,
    );
    return `pid nginx.pid; events {} http { access_log "" ; ${paths.join(" ")}\n${local}}`;
  },
};

let cluster: Cluster;
let nodePort = 0;
beforeAll(async () => {
  // A worker serves keys itself, and relays a long poll to its member.
  cluster = await startCluster({ nodes: 1, nodeOptions: { workers: "1", drainNoticeMs: "0" } });
  nodePort = Number(new URL(cluster.node("n1").url).port);
  const create = { port: nodePort, method: "PUT", target: "/v1/buckets/s?timeout=30000" };
  await send({ ...create, body: '{"mode":"strong"}' });
});
afterAll(() => cluster.stop());

async function expectSteps(port: number, framing: Framing): Promise<void> {
  for (const [request, body, status, part] of STEPS) {
    const [headers, bytes, version = "1.1"] = framing(body);
    // HAProxy itself rejects an HTTP/1.0 GET or DELETE with a body, with another status.
    if (status === 400 && version === "1.0") continue;
    const line = `${request}${request.includes("?") ? "&" : "?"}timeout=30000 HTTP/${version}`;
    const socket = connect(port, "127.0.0.1");
    socket.write(`${line}\r\nConnection: close\r\n${headers}\r\n`);
    if (headers.includes("100-continue")) await once(socket, "readable");
    socket.write(bytes);
    const response = parseRaw((await text(socket)).replace(/^(HTTP\/1\.1 100 .*\r\n\r\n)+/, ""));
    expect(response, request).toMatchObject({ status, body: expect.stringContaining(part) });
  }
}

test.each(Object.entries(FRAMINGS))("a node accepts %s", (_, framing) =>
  expectSteps(nodePort, framing),
);

for (const program of [NGINX, HAPROXY, PLAIN_NGINX]) {
  describe.skipIf(!needs(program.program))(`through ${program.name}`, () => {
    let proxy: RunningProxy;
    beforeAll(async () => {
      proxy = await startProxy(program, { upstreams: [`127.0.0.1:${nodePort}`] });
    });
    afterAll(() => proxy.stop());

    test.each(Object.entries(FRAMINGS))("gives the node's responses to %s", (_, framing) =>
      expectSteps(proxy.port, framing),
    );

    test("forwards a batch of 2 MB", async () => {
      const put = (key: string): object => ({ op: "put", key, value: "v".repeat(1_000_000) });
      const body = JSON.stringify({ operations: [put("a"), put("b")] });
      const response = await send({
        port: proxy.port,
        method: "POST",
        target: "/v1/batch?timeout=30000",
        body,
      });
      expect(JSON.parse(response.body)).toMatchObject({
        results: [{ status: 204 }, { status: 204 }],
      });
    });
  });
}
