// The HTTP client with which a mirror contacts the nodes of the other cluster.
import dns from "node:dns";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createTcpServer, type AddressInfo, type Socket } from "node:net";
import { join } from "node:path";
import tls from "node:tls";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Config } from "../../../../../src/core/config/config.ts";
import { utf8, utf8Text } from "../../../../../src/core/encoding/bytes.ts";
import { messageOf } from "../../../../../src/core/errors.ts";
import { parseBucketName } from "../../../../../src/core/ids.ts";
import {
  proxySettings,
  type Environment,
} from "../../../../../src/node/io/mirror/forward-proxy.ts";
import { HttpMirrorLink } from "../../../../../src/node/io/mirror/http-mirror-link.ts";
import { readCredentials } from "../../../../../src/node/io/mirror/mirror-credentials.ts";
import { systemClock } from "../../../../../src/node/io/system-clock.ts";
import type { Clock } from "../../../../../src/ports/clock.ts";
import {
  MIRROR_CONTENT_TYPE,
  MIRROR_RESPONSE_BYTES_MAX,
} from "../../../../../src/ports/mirrors.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { ConnectProxy } from "../../../../support/http/connect-proxy.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";

const TIMEOUT_MS = 3_000;
const RELOAD_MS = 5_000;
const HEADERS = { "content-type": MIRROR_CONTENT_TYPE };

type Responder = (response: ServerResponse) => unknown;

const ok: Responder = (response) => response.writeHead(200, HEADERS).end("ok");
const problem =
  (status: number, code: string, detail = "why"): Responder =>
  (response) =>
    response.writeHead(status).end(JSON.stringify({ code, detail }));
const until = (condition: () => boolean) =>
  vi.waitUntil(condition, { interval: 1, timeout: 60_000 });

async function peer(respond: Responder) {
  const requests: IncomingMessage[] = [];
  const server = createServer({ keepAliveTimeout: 75_000 }, (request, response) => {
    requests.push(request);
    respond(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests };
}

/** A link whose timers fire only through `fire`. `request` returns the response or the error's message. */
async function open(
  peers: readonly object[] = [],
  env: Environment = {},
  mirrorProxy: Config["mirrorProxy"] = "none",
  mirrorCa?: string,
) {
  const file = join(temporaryFolder(), "tokens.json");
  writeFileSync(file, JSON.stringify({ peers }));
  const timers = new Map<number, () => void>();
  const after: Clock["after"] = (ms, action) => {
    timers.set(ms, action);
    return { cancel: () => void timers.delete(ms) };
  };
  const telemetry = new RecordingTelemetry();
  const link = await HttpMirrorLink.open(
    { mirrorTokens: file, mirrorProxy, mirrorCa },
    { clock: { ...systemClock, after }, env, telemetry },
  );
  onTestFinished(() => link.close());
  const request = (urls: readonly string[], bucket = "carts") =>
    link
      .request({ bucket: parseBucketName(bucket), urls }, utf8("?"), TIMEOUT_MS)
      .then(utf8Text, messageOf);
  return { file, link, request, telemetry, timers, fire: (ms: number) => timers.get(ms)?.() };
}

test("a mirror's HTTP client tries the next URL after a 503, 429, reset or timeout, and keeps using the one that works", async () => {
  const { fire, request, timers } = await open();
  const failures: Responder[] = [
    problem(503, "read-unavailable"),
    problem(429, "overloaded"),
    (response) => response.destroy(),
    () => fire(TIMEOUT_MS),
  ];
  const peers = await Promise.all([...failures, ok].map(peer));
  const urls = peers.map(({ url }) => url);
  expect([await request(urls), await request(urls)]).toEqual(["ok", "ok"]);
  expect(peers.map(({ requests }) => requests.length)).toEqual([1, 1, 1, 1, 2]);
  // Both requests to the working peer used the same connection.
  expect(new Set(peers[4]?.requests.map(({ socket }) => socket)).size).toBe(1);
  expect(timers.size).toBe(0);
});

test.each<[string, Responder]>([
  [
    "rejected the token from --mirror-tokens: [redacted] ?",
    // The peer echoes the token and a line break. Neither may reach the error message.
    problem(401, "unauthenticated", "s3cret\n?"),
  ],
  ["denied access: why", problem(403, "forbidden")],
  ["does not serve mirrors", problem(404, "route-not-found")],
  ["run 'kv mirror add' there", problem(404, "mirror-not-found")],
  ["HTTP 200, not a response of the Quorate API", (response) => response.end("<html>")],
  ["redirects are not followed", (response) => response.writeHead(307, { location: "/" }).end()],
  [
    "the response has more than",
    (response) =>
      response.writeHead(200, HEADERS).write(Buffer.alloc(MIRROR_RESPONSE_BYTES_MAX + 1)),
  ],
])(
  "the error of a failed mirror request names the URL and the cause: %s",
  async (cause, respond) => {
    const { url, requests } = await peer(respond);
    const { request } = await open([{ urls: [url], token: "s3cret" }]);
    const message = await request([url]);
    expect(message).toContain(`${url}: `);
    expect(message).toContain(cause);
    expect(requests).toHaveLength(1);
  },
);

test("a mirror request's timeout restarts when data arrives, and expires if the response stalls", async () => {
  const { fire, request, timers } = await open();
  const { url } = await peer((response) => response.writeHead(200, HEADERS).write("part"));
  const result = request([url]);
  const first = timers.get(TIMEOUT_MS);
  await until(() => timers.get(TIMEOUT_MS) !== first);
  fire(TIMEOUT_MS);
  expect(await result).toBe(`${url}: the response stalled for 3000 ms`);
});

test("closing a mirror's HTTP client aborts a pending request without trying the next URL", async () => {
  const { link, request } = await open();
  const [hung, next] = [await peer(() => link.close()), await peer(ok)];
  expect(await request([hung.url, next.url])).toBe(
    `${hung.url}, ${next.url}: this node is stopping`,
  );
});

test("a mirror token is sent only for its configured URLs and buckets, and is reloaded when its file changes", async () => {
  const [listed, other] = [await peer(ok), await peer(problem(401, "unauthenticated"))];
  const urls = [listed.url];
  const { file, fire, link, request, telemetry } = await open([
    { urls: [`${listed.url}/`], token: "any" },
    { urls, buckets: ["carts"], token: "carts" },
  ]);
  expect(await request([other.url])).toContain("--mirror-tokens has none for this URL");
  await request(urls);
  await request(urls, "orders");
  writeFileSync(file, JSON.stringify({ peers: [{ urls, token: "new" }] }));
  link.watch();
  fire(RELOAD_MS);
  // The reload is logged.
  await until(() => telemetry.lines.length > 0);
  await request(urls);
  const sent = [...other.requests, ...listed.requests].map(({ headers }) => headers.authorization);
  expect(sent).toEqual([undefined, "Bearer carts", "Bearer any", "Bearer new"]);
});

test.each([
  ["s3cret", "is not JSON"],
  ['{"s3cret": []}', "must have the form"],
  ['{"peers": [{"s3cret": 1}]}', "peers[0] must be an object with only"],
  ['{"peers": [{"urls": ["http://s3cret@b"], "token": "t"}]}', "peers[0].urls"],
  ['{"peers": [{"urls": ["http://b"], "buckets": [], "token": "s3cret"}]}', "peers[0].buckets"],
  ['{"peers": [{"urls": ["http://b"], "token": "Bearer s3cret"}]}', "peers[0].token"],
])(
  "an invalid mirror token file is rejected without leaking its content: %s",
  async (text, cause) => {
    const file = join(temporaryFolder(), "tokens.json");
    writeFileSync(file, text);
    const message = await readCredentials({ mirrorTokens: file }).catch(messageOf);
    expect(message).toContain(cause);
    expect(message).not.toContain("s3cret");
    // The same file is not a valid CA file either.
    await expect(readCredentials({ mirrorCa: file })).rejects.toThrow("no PEM certificate");
  },
);

test("with --mirror-ca, a token is never sent in plaintext", async () => {
  const [withToken, without] = await Promise.all([peer(ok), peer(ok)]);
  const ca = join(temporaryFolder(), "ca.pem");
  writeFileSync(ca, tls.rootCertificates[0] ?? "");
  const { request } = await open([{ urls: [withToken.url], token: "s3cret" }], {}, "none", ca);
  expect(await request([withToken.url])).toContain("use an https:// URL");
  expect(withToken.requests).toEqual([]);
  expect(await request([without.url])).toBe("ok");
});

/** Nothing listens there. */
const CLOSED = "http://127.0.0.1:1";

test("a mirror uses a proxy only with --mirror-proxy env, and not for a host in NO_PROXY", async () => {
  await using proxy = await ConnectProxy.start();
  const { url } = await peer(ok);
  const tunnels = async (env: Environment, option: Config["mirrorProxy"]): Promise<number> => {
    const { request } = await open([], env, option);
    expect([await request([url]), await request([url])]).toEqual(["ok", "ok"]);
    return proxy.targets.splice(0).length;
  };
  expect(await tunnels({ HTTP_PROXY: proxy.url }, "none")).toBe(0);
  expect(await tunnels({ HTTP_PROXY: proxy.url, http_proxy: "" }, "env")).toBe(1);
  expect(await tunnels({ HTTP_PROXY: CLOSED, http_proxy: proxy.url.slice(7) }, "env")).toBe(1);
  expect(await tunnels({ HTTP_PROXY: proxy.url, no_proxy: "a.test,127.0.0.1" }, "env")).toBe(0);
  expect(await tunnels({ HTTPS_PROXY: proxy.url }, "env")).toBe(0);
});

test.each([
  [407, "the proxy PROXY refused the tunnel with HTTP 407; check the user name and password"],
  [401, "the proxy PROXY refused the tunnel with HTTP 401; check the user name and password"],
  [403, "the proxy PROXY refused the tunnel with HTTP 403; it must allow CONNECT"],
  [503, "the proxy PROXY refused the tunnel with HTTP 503; check that it can reach the peer"],
  ["close", "the connection to the proxy PROXY failed: other side closed"],
  ["hang", "no response within 3000 ms through the proxy PROXY"],
] as const)("a mirror names a failing proxy, and recovers: %s", async (behaviour, cause) => {
  await using proxy = await ConnectProxy.start();
  const { url } = await peer(ok);
  const { fire, request } = await open([], { HTTP_PROXY: proxy.url }, "env");
  proxy.behave(behaviour);
  const failure = request([url]);
  await until(() => proxy.targets.length > 0);
  if (behaviour === "hang") fire(TIMEOUT_MS);
  expect(await failure).toContain(`${url}: ${cause.replace("PROXY", proxy.origin)}`);
  expect(proxy.targets).toHaveLength(1);
  proxy.behave("tunnel");
  expect(await request([url])).toBe("ok");
});

test.each([
  [{}, "none", /ECONNREFUSED [\d.:]+$/],
  [{ https_proxy: CLOSED }, "none", /https_proxy is set, but .* only with --mirror-proxy env/],
  [{ HTTPS_PROXY: CLOSED }, "env", /an http:.. URL needs HTTP_PROXY/],
  [{ HTTP_PROXY: CLOSED, NO_PROXY: "*" }, "env", /NO_PROXY lists this host/],
  [{ HTTP_PROXY: CLOSED, NO_PROXY: "localhost, *" }, "env", /NO_PROXY lists this host/],
] as const)(
  "a mirror that cannot connect says why it used no proxy: %o",
  async (env, option, cause) => {
    const { request } = await open([], env, option);
    expect(await request([CLOSED])).toMatch(cause);
    // A peer that responds needs no proxy.
    const { url } = await peer(problem(403, "forbidden"));
    expect(await request([url])).not.toMatch(/proxy/i);
  },
);

test("NO_PROXY may list an IPv6 address without brackets, as for curl", () => {
  const { noProxy } = proxySettings({ HTTP_PROXY: CLOSED, NO_PROXY: "a.test, ::1,[::2]:80" });
  expect(noProxy).toBe("a.test,[::1],[::2]:80");
});

test("--mirror-proxy env refuses a missing or invalid proxy URL, without quoting its password", async () => {
  await expect(open([], {}, "env")).rejects.toThrow("needs HTTPS_PROXY or HTTP_PROXY");
  for (const start of ["http://a:s3/cret", "http://a:1#s3cret", "a:s3%cret", "socks5://a:s3cret"]) {
    await expect(open([], { HTTPS_PROXY: `${start}@proxy:1` }, "env")).rejects.toThrow(
      /^HTTPS_PROXY: '(\w+:..)?\*\*\*@proxy:1' is not a proxy URL/,
    );
  }
});

test.each(["drops", "resets"])(
  "a request succeeds although a NAT %s all idle connections",
  async (fault) => {
    const forgotten = new Set<unknown>();
    const { request, fire } = await open();
    const { url, requests } = await peer((response) => {
      if (!forgotten.has(response.socket)) ok(response);
      else if (fault === "drops") fire(TIMEOUT_MS);
      else response.socket?.resetAndDestroy();
    });
    await Promise.all([request([url]), request([url]), request([url])]);
    for (const { socket } of requests) forgotten.add(socket);
    expect(await request([url])).toBe("ok");
    expect(requests).toHaveLength(3 + 2);
  },
);

test("a timeout ends a pending connect", async () => {
  const server = createTcpServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const connect = vi.spyOn(tls, "connect");
  onTestFinished(() => connect.mockRestore());
  const { request, fire } = await open();
  const failed = request([`https://127.0.0.1:${(server.address() as AddressInfo).port}`]);
  const [socket] = (await once(server, "connection")) as [Socket];
  onTestFinished(() => void socket.destroy());
  fire(TIMEOUT_MS);
  expect(await failed).toContain("no response within");
  expect(connect.mock.results[0]?.value).toHaveProperty("destroyed", true);
});

test("a look-up that outlasts its request is named, and serves the next one", async () => {
  const lookup = vi.spyOn(dns, "lookup");
  onTestFinished(() => lookup.mockRestore());
  const url = (await peer(ok)).url.replace("127.0.0.1", "site.test");
  lookup.mockClear().mockImplementation(() => {});
  const { request, fire, timers } = await open();
  const failed = request([url]);
  await until(() => lookup.mock.calls.length > 0);
  fire(TIMEOUT_MS);
  expect(await failed).toContain("the DNS look-up of site.test has not finished");
  const done = lookup.mock.lastCall?.at(-1) as unknown as (error: null, all: object[]) => void;
  done(null, [{ address: "127.0.0.1", family: 4 }]);
  const next = request([url]);
  await until(() => timers.has(500));
  fire(500);
  expect(await next).toBe("ok");
});

test("a proxy URL without a password sends its user", async () => {
  await using proxy = await ConnectProxy.start();
  proxy.credentials = "site:";
  const { request } = await open([], { HTTP_PROXY: proxy.origin.replace("//", "//site@") }, "env");
  expect(await request([(await peer(ok)).url])).toBe("ok");
});
