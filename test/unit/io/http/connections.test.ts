import { once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { text } from "node:stream/consumers";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { defaultBucketProperties } from "../../../../src/core/buckets/bucket-properties.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { parseActorId, parseWriteId } from "../../../../src/core/ids.ts";
import type { HttpApi, HttpApiOptions } from "../../../../src/node/io/http/http-api.ts";
import type { ReadResult, WriteRequest } from "../../../../src/ports/operations.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { openApi } from "./api.ts";
import { eventually } from "../../../support/eventually.ts";

const WRITTEN = {
  version: { stamp: timestampOfMs(5), writeId: parseWriteId("w") },
  context: undefined,
  quorum: { needed: 2, acked: 2, epoch: 1 },
};
/** Longer than what sockets take in before anybody reads. */
const LONG = foundOf(64 * 1024 * 1024);
/** As long as an answer may be that is not counted for its length. */
const SHORT = foundOf(16 * 1024);
const HOST = "Host: n1\r\n";
const PUT = `PUT /v1/kv/default/k HTTP/1.1\r\n${HOST}`;
const GARBAGE = "\x16\x03\x01 no HTTP\r\n\r\n";

function foundOf(valueBytes: number): ReadResult {
  const value = new Uint8Array(valueBytes);
  return {
    version: {
      ...WRITTEN.version,
      actor: parseActorId("a".repeat(24)),
      content: { value, contentType: undefined, contentEncoding: undefined },
      expiresAt: undefined,
    },
    expired: false,
    siblings: [],
    context: undefined,
    quorum: WRITTEN.quorum,
  };
}

let api: HttpApi | undefined;
let written: WriteRequest[] = [];
beforeEach(() => {
  written = [];
});
afterEach(() => api?.drain());

/** A node that takes every write, once the `gate` is open. */
async function open(
  options: Partial<HttpApiOptions> = {},
  more: { readonly gate?: Promise<void>; readonly telemetry?: RecordingTelemetry } = {},
): Promise<HttpApi> {
  const properties = { ...defaultBucketProperties(3), valueBytesMax: 1_000 };
  api = await openApi({
    options,
    telemetry: more.telemetry ?? new RecordingTelemetry(),
    operations: {
      write: async (request) => {
        written.push(request);
        await more.gate;
        return WRITTEN;
      },
      read: () => Promise.resolve(LONG),
    },
    view: { bucket: (name) => (name === DEFAULT_BUCKET ? properties : undefined) },
  });
  return api;
}

function dial(to: HttpApi): Socket {
  const socket = connect(to.address.port, to.address.host);
  // A reset after the answer is an end like any other.
  socket.on("error", () => {});
  return socket;
}

/** All that comes back until the node ends the connection; this side never does. */
async function exchange(to: HttpApi, bytes: string): Promise<string> {
  const socket = dial(to);
  socket.write(bytes, "latin1");
  return text(socket);
}

const statuses = (answers: string): string[] =>
  [...answers.matchAll(/^HTTP\/1\.1 (\d+)/gm)].map(([, status = ""]) => status);
const codes = (answers: string): string[] =>
  [...answers.matchAll(/"code":"([a-z-]+)"/g)].map(([, code = ""]) => code);

describe("what is no request", () => {
  test("is answered with a problem and an id, and ends the connection", async () => {
    const answers = await exchange(await open(), GARBAGE);
    expect([statuses(answers), codes(answers)]).toEqual([["400"], ["request-invalid"]]);
    expect(answers).toMatch(/^KV-Request-Id: n1-\w+\r$/m);
  });

  test("is not answered before a write that is still under way", async () => {
    let release = (): void => {};
    const gate = new Promise<void>((resolve) => {
      release = resolve;
    });
    const socket = dial(await open({}, { gate }));
    socket.write(`${PUT}Content-Length: 1\r\n\r\nv${GARBAGE}`, "latin1");
    socket.once("data", () => expect(written).toHaveLength(1));
    while (written.length === 0) await new Promise(setImmediate);
    release();
    const answers = await text(socket);
    expect(statuses(answers)).toEqual(["204"]);
    expect(answers).toContain("Connection: close");
  });

  test("is not answered before a write for which a quicker answer waits", async () => {
    let release = (): void => {};
    const gate = new Promise<void>((resolve) => {
      release = resolve;
    });
    const socket = dial(await open({}, { gate }));
    const live = `GET /livez HTTP/1.1\r\n${HOST}\r\n`;
    socket.write(`${PUT}Content-Length: 1\r\n\r\nv${live}${GARBAGE}`, "latin1");
    const answers = text(socket);
    while (written.length === 0) await new Promise(setImmediate);
    release();
    expect(statuses(await answers)).toEqual(["204", "200"]);
  });

  test("follows the answer to a request before it", async () => {
    const socket = dial(await open());
    socket.write(`${PUT}Content-Length: 1\r\n\r\nv`);
    await once(socket, "readable");
    socket.write(GARBAGE);
    expect(statuses(await text(socket))).toEqual(["204", "400"]);
  });

  test("in the body of a write ends it before it begins", async () => {
    const chunked = `${PUT}Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\nZZ\r\n`;
    const answers = await exchange(await open(), chunked);
    expect([statuses(answers), codes(answers)]).toEqual([["400"], ["request-invalid"]]);
    expect(written).toEqual([]);
  });
});

describe("a client that is late", () => {
  const HURRY = { clientHeadersTimeoutMs: 50, clientRequestTimeoutMs: 50 };

  test.each([
    ["of a stated length", "Content-Length: 4\r\n", "ab", "cd"],
    ["in chunks", "Transfer-Encoding: chunked\r\n", "2\r\nab\r\n", "2\r\ncd\r\n0\r\n\r\n"],
  ])("a body %s whose rest comes after the 408 is not written", async (_, length, some, rest) => {
    const socket = dial(await open(HURRY));
    socket.write(`${PUT}${length}\r\n${some}`);
    await once(socket, "readable");
    socket.write(rest);
    expect(statuses(await text(socket))).toEqual(["408"]);
    expect(written).toEqual([]);
  });

  test.each([
    ["half a head", "PUT /v1/kv/default/k HTTP/1.1\r\n", `${HOST}Content-Length: 1\r\n\r\nv`],
    ["nothing", "", `${PUT}Content-Length: 1\r\n\r\nv`],
  ])("a write of which %s was there before the 408 is not written", async (_, some, rest) => {
    const socket = dial(await open(HURRY));
    socket.write(some);
    await once(socket, "readable");
    socket.write(rest);
    expect(statuses(await text(socket))).toEqual(["408"]);
    await new Promise((resolve) => setTimeout(resolve, 50));
    expect(written).toEqual([]);
  });

  test.each([
    ["with everything", ""],
    ["with its headers", "GET /livez HTT"],
    ["with its body", `${PUT}Content-Length: 2\r\n\r\nv`],
  ])("%s gets 408, and its connection ends", async (_, bytes) => {
    const answers = await exchange(await open(HURRY), bytes);
    expect([statuses(answers), codes(answers)]).toEqual([["408"], ["request-timeout"]]);
    expect(written).toEqual([]);
  });

  test("with its next request loses its connection without a word", async () => {
    const to = await open({ clientIdleTimeoutMs: 50 });
    const answers = await exchange(to, `GET /livez HTTP/1.1\r\n${HOST}\r\n`);
    expect(statuses(answers)).toEqual(["200"]);
  });

  test("to take its answers loses its connection", async () => {
    const telemetry = new RecordingTelemetry();
    const late = (): number => telemetry.count("refused", "clientRequestTimeoutMs");
    const socket = dial(await open({ ...HURRY, requestTimeoutMaxMs: 50 }, { telemetry }));
    socket.pause();
    socket.write(`GET /v1/kv/default/long HTTP/1.1\r\n${HOST}\r\n`);
    await eventually(() => expect(late()).toBeGreaterThan(0));
    socket.resume();
    if (!socket.closed) await once(socket, "close");
  });
});

describe("requests that a client sends without waiting for answers", () => {
  const put = (value: string, more = ""): string =>
    `${PUT}${more}Content-Length: ${value.length}\r\n\r\n${value}`;
  const del = `DELETE /v1/kv/default/k HTTP/1.1\r\n${HOST}Connection: close\r\n\r\n`;

  test("take effect in their order: a write begins when those before it are answered", async () => {
    let release = (): void => {};
    const gate = new Promise<void>((resolve) => {
      release = resolve;
    });
    const socket = dial(await open({}, { gate }));
    socket.write(put("one") + put("two") + del);
    const answers = text(socket);
    while (written.length === 0) await new Promise(setImmediate);
    for (let turn = 0; turn < 20; turn += 1) await new Promise(setImmediate);
    const values = () => written.map(({ content }) => content && utf8Text(content.value));
    expect(values()).toEqual(["one"]);
    release();
    expect(statuses(await answers)).toEqual(["204", "204", "204"]);
    expect(values()).toEqual(["one", "two", undefined]);
  });

  test("run beside each other if all of them read", async () => {
    const reads: (() => void)[] = [];
    api = await openApi({
      operations: { read: () => new Promise((resolve) => reads.push(() => resolve(SHORT))) },
    });
    const get = (more = ""): string => `GET /v1/kv/default/k HTTP/1.1\r\n${HOST}${more}\r\n`;
    const socket = dial(api);
    socket.write(get() + get() + get("Connection: close\r\n"));
    const answers = text(socket);
    while (reads.length < 3) await new Promise(setImmediate);
    for (const end of reads) end();
    expect((await answers).split("HTTP/1.1 200 ")).toHaveLength(1 + 3);
  });
});

test("a repeated write is in doubt, whatever this attempt is refused for", async () => {
  const to = await open();
  const ask = (attempt: string): string =>
    `PUT /v1/kv/none/k HTTP/1.1\r\n${HOST}${attempt}Connection: close\r\nContent-Length: 1\r\n\r\nv`;
  expect(await exchange(to, ask(""))).toContain('"outcome":"not-applied"');
  expect(await exchange(to, ask("KV-Attempt: 2\r\n"))).toContain('"outcome":"unknown"');
});

test("a request without a body that is refused at once does not cost the connection", async () => {
  const ask = (more = ""): string => `GET /nowhere HTTP/1.1\r\n${HOST}${more}\r\n`;
  const answers = await exchange(await open(), ask() + ask("Connection: close\r\n"));
  expect(codes(answers)).toEqual(["route-not-found", "route-not-found"]);
});

test("a write that is refused as soon as its value is in does not cost the connection", async () => {
  api = await openApi({
    operations: { write: () => Promise.reject(new KvError("overloaded", "too much to do")) },
  });
  const ask = (more = ""): string => `${PUT}${more}Content-Length: 1\r\n\r\nv`;
  const answers = await exchange(api, ask() + ask("Connection: close\r\n"));
  expect(codes(answers)).toEqual(["overloaded", "overloaded"]);
});

test("a write that is refused by its head does not cost the connection if its value came along", async () => {
  const ask = (more = ""): string =>
    `PUT /v1/kv/none/k HTTP/1.1\r\n${HOST}${more}Content-Length: 1\r\n\r\nv`;
  const answers = await exchange(await open(), ask() + ask("Connection: close\r\n"));
  expect(codes(answers)).toEqual(["bucket-not-found", "bucket-not-found"]);
});

describe("Expect: 100-continue", () => {
  const ask = (bucket: string, more = ""): string =>
    `PUT /v1/kv/${bucket}/k HTTP/1.1\r\n${HOST}Content-Length: 1\r\nConnection: close\r\nExpect: 100-continue\r\n${more}\r\n`;

  test("is passed over in HTTP/1.0, which knows no answer before the answer", async () => {
    const old =
      "PUT /v1/kv/default/k HTTP/1.0\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\nv";
    expect(statuses(await exchange(await open(), old))).toEqual(["204"]);
  });

  test("gets 100 once the value is wanted", async () => {
    const socket = dial(await open());
    socket.write(ask("default"));
    await once(socket, "readable");
    expect(written).toEqual([]);
    socket.write("v");
    expect(statuses(await text(socket))).toEqual(["100", "204"]);
  });

  test("gets the refusal instead when the value would be sent in vain", async () => {
    const to = await open();
    const asked = [
      ask("nothing"),
      ask("default", "KV-Other: x\r\n"),
      ask("default", "If-Match: *\r\n"),
    ];
    const answers = await Promise.all(asked.map((head) => exchange(to, head)));
    expect(answers.map(statuses)).toEqual([["404"], ["400"], ["409"]]);
    expect(written).toEqual([]);
  });
});

describe("a body that is refused", () => {
  test("does not keep its sender from reading why: no reset comes while it sends", async () => {
    const { port, host } = (await open()).address;
    const socket = connect({ port, host, allowHalfOpen: true });
    const errors: Error[] = [];
    socket.on("error", (error) => errors.push(error));
    const piece = `${(64 * 1024).toString(16)}\r\n${"x".repeat(64 * 1024)}\r\n`;
    socket.write(`${PUT}Transfer-Encoding: chunked\r\n\r\n${piece}`);
    await once(socket, "readable");
    // It learns of the refusal and finishes what it had begun all the same.
    for (let i = 0; i < 16; i += 1) socket.write(piece);
    socket.end("0\r\n\r\n");
    expect(statuses(await text(socket))).toEqual(["413"]);
    if (!socket.closed) await once(socket, "close");
    expect(errors).toEqual([]);
  });

  test("is not read without end", async () => {
    const socket = dial(await open());
    socket.write(`${PUT}Transfer-Encoding: chunked\r\n\r\n`);
    const chunk = `${(64 * 1024).toString(16)}\r\n${"x".repeat(64 * 1024)}\r\n`;
    const pump = (): void => {
      while (!socket.destroyed && socket.write(chunk));
    };
    socket.on("drain", pump);
    pump();
    expect(statuses(await text(socket).catch(() => "HTTP/1.1 413"))).toEqual(["413"]);
  });
});

describe("large values that clients send and take slowly", () => {
  const BOUND = 64 * 1024;
  const SMALL = `${PUT}Connection: close\r\nContent-Length: 1\r\n\r\nv`;
  const LARGE = `${PUT}Connection: close\r\nContent-Length: ${2 * BOUND}\r\n\r\n`;
  const GET = `GET /v1/kv/default/long HTTP/1.1\r\n${HOST}`;

  async function openBounded(options: Partial<HttpApiOptions> = {}, gate?: Promise<void>) {
    const telemetry = new RecordingTelemetry();
    const to = await openApi({
      options: { clientBytesMax: BOUND, ...options },
      telemetry,
      operations: {
        write: async () => {
          await gate;
          return WRITTEN;
        },
        read: async ({ key }) => {
          if (utf8Text(key) === "first") await gate;
          return utf8Text(key) === "long" ? LONG : SHORT;
        },
      },
      scrape: () => Promise.resolve({ body: "# ".repeat(BOUND), contentType: "text/plain" }),
    });
    api = to;
    return { to, refused: () => telemetry.count("refused", "clientBytesMax") };
  }

  /** The bytes were counted, or a further large value would not be refused. */
  async function untilFull(to: HttpApi): Promise<void> {
    const large = `${GET}Connection: close\r\n\r\n`;
    await eventually(async () => {
      const socket = dial(to);
      socket.write(large);
      const [first] = (await once(socket, "data")) as [Buffer];
      socket.destroy();
      expect(statuses(first.toString("latin1"))).toEqual(["429"]);
    });
  }

  async function untilRoom(to: HttpApi): Promise<void> {
    await eventually(async () => {
      expect(statuses(await exchange(to, LARGE + "x".repeat(2 * BOUND)))).toEqual(["204"]);
    });
  }

  test("are refused beyond clientBytesMax, small ones are not; whoever gives up makes room", async () => {
    const { to, refused } = await openBounded();
    const slow = dial(to);
    slow.write(LARGE + "x".repeat(BOUND + 16 * 1024));
    await untilFull(to);
    const before = refused();
    const another = await exchange(to, LARGE + "x".repeat(2 * BOUND));
    expect([statuses(another), codes(another)]).toEqual([["429"], ["overloaded"]]);
    expect(another).toMatch(/^Retry-After: 1\r$/m);
    expect(refused()).toBe(before + 1);
    expect(statuses(await exchange(to, SMALL))).toEqual(["204"]);
    slow.resetAndDestroy();
    await untilRoom(to);
  });

  test("hold their room until the write has ended, though its client be gone", async () => {
    let release = (): void => {};
    const gate = new Promise<void>((resolve) => {
      release = resolve;
    });
    const { to } = await openBounded({}, gate);
    const gone = dial(to);
    gone.write(LARGE + "x".repeat(2 * BOUND));
    await untilFull(to);
    gone.resetAndDestroy();
    await once(gone, "close");
    expect(statuses(await exchange(to, LARGE + "x".repeat(2 * BOUND)))).toEqual(["429"]);
    release();
    await untilRoom(to);
  });

  test("do not keep anybody from watching the node", async () => {
    const { to } = await openBounded();
    const slow = dial(to);
    slow.pause();
    slow.write(`${GET}\r\n`);
    await untilFull(to);
    const scrape = `GET /metrics HTTP/1.1\r\n${HOST}Connection: close\r\n\r\n`;
    expect(statuses(await exchange(to, scrape))).toEqual(["200"]);
    slow.resetAndDestroy();
  });

  test("hold no room once they are refused for coming too slowly", async () => {
    const { to } = await openBounded({ clientHeadersTimeoutMs: 50, clientRequestTimeoutMs: 100 });
    const late = dial(to);
    late.write(LARGE + "x".repeat(BOUND + 16 * 1024));
    await untilFull(to);
    expect(await text(late)).toMatch(/^HTTP\/1.1 408/);
    await untilRoom(to);
  });

  test("leave no room for any number of small answers that wait for the first on their connection", async () => {
    let release = (): void => {};
    const gate = new Promise<void>((resolve) => {
      release = resolve;
    });
    const { to, refused } = await openBounded({}, gate);
    const slow = dial(to);
    const short = `GET /v1/kv/default/short HTTP/1.1\r\n${HOST}\r\n`;
    slow.write(`GET /v1/kv/default/first HTTP/1.1\r\n${HOST}\r\n${short.repeat(5)}`);
    await untilFull(to);
    expect(refused()).toBeGreaterThan(0);
    release();
    await untilRoom(to);
    slow.resetAndDestroy();
  });

  test("are counted as answers until they are taken, also those that wait for others", async () => {
    const { to } = await openBounded();
    const slow = dial(to);
    slow.pause();
    slow.write(`${GET}\r\n${GET}\r\n`);
    await untilFull(to);
    const batch = `POST /v1/batch HTTP/1.1\r\n${HOST}Connection: close\r\nContent-Length: 17\r\n\r\n{"operations":[]}`;
    expect(codes(await exchange(to, batch))).toEqual(["overloaded"]);
    slow.resetAndDestroy();
    await untilRoom(to);
  });
});

test("a large value stays with its client until there is room for it; small ones pass, a short timeout ends the wait", async () => {
  let release = (): void => {};
  const gate = new Promise<void>((resolve) => {
    release = resolve;
  });
  const bytes = 100_000;
  const written: (number | undefined)[] = [];
  const to = await openApi({
    options: { clientBytesMax: 8 * bytes },
    operations: {
      write: async ({ content, timeoutMs }) => {
        written.push(timeoutMs);
        if (content?.value.length === bytes) await gate;
        return WRITTEN;
      },
    },
  });
  api = to;
  const put = (length: number, query = "", more = ""): string =>
    `PUT /v1/kv/default/k${query} HTTP/1.1\r\n${HOST}Connection: close\r\n${more}Content-Length: ${length}\r\n\r\n`;
  const first = exchange(to, put(bytes) + "x".repeat(bytes));
  await eventually(() => expect(written).toHaveLength(1));
  const second = dial(to);
  let heard = "";
  second.on("data", (chunk: Buffer) => (heard += chunk.toString("latin1")));
  second.write(put(bytes, "?timeout=20000", "Expect: 100-continue\r\n"));
  expect(statuses(await exchange(to, put(1) + "x"))).toEqual(["204"]);
  const hasty = await exchange(to, put(bytes, "?timeout=50") + "x".repeat(bytes));
  expect([statuses(hasty), codes(hasty)]).toEqual([["429"], ["overloaded"]]);
  expect(heard).toBe("");
  release();
  expect(statuses(await first)).toEqual(["204"]);
  await eventually(() => expect(statuses(heard)).toEqual(["100"]));
  second.write("x".repeat(bytes));
  await eventually(() => expect(statuses(heard)).toEqual(["100", "204"]));
  expect(written).toHaveLength(3);
  expect(written[2]).toBeLessThan(20_000);
});

test("a client that resets its connection after CONNECT ends no process", async () => {
  const to = await open();
  for (let nth = 0; nth < 20; nth++) {
    const socket = dial(to);
    socket.pause();
    socket.write(`CONNECT n1:443 HTTP/1.1\r\n${HOST}\r\n`);
    await once(socket, "readable");
    socket.resetAndDestroy();
    await once(socket, "close");
  }
  expect(
    statuses(await exchange(to, `GET /livez HTTP/1.1\r\n${HOST}Connection: close\r\n\r\n`)),
  ).toEqual(["200"]);
});

test("a client that sends request after request, and waits for no answer, loses its connection", async () => {
  const telemetry = new RecordingTelemetry();
  const to = await open({}, { gate: new Promise(() => {}), telemetry });
  const socket = dial(to);
  socket.write(
    `${PUT}Content-Length: 1\r\n\r\nv${`GET /livez HTTP/1.1\r\n${HOST}\r\n`.repeat(1_000)}`,
  );
  await once(socket, "close");
  expect(telemetry.count("refused", "pipelinedMax")).toBe(1);
});

test("CONNECT behind a large answer that nobody takes keeps no connection open", async () => {
  const telemetry = new RecordingTelemetry();
  const bounds = { requestTimeoutMaxMs: 50, clientRequestTimeoutMs: 100 };
  const socket = dial(await open({ ...bounds, clientHeadersTimeoutMs: 50 }, { telemetry }));
  socket.pause();
  socket.write(
    `GET /v1/kv/default/long HTTP/1.1\r\n${HOST}\r\nCONNECT n1:1 HTTP/1.1\r\n${HOST}\r\n`,
  );
  await eventually(() => expect(telemetry.gauge("clientConnections")).toBe(1));
  await eventually(() => expect(telemetry.gauge("clientConnections")).toBe(0));
  socket.destroy();
});

describe("a request that proxies may read in two ways", () => {
  test.each([
    ["two hosts", `GET /livez HTTP/1.1\r\n${HOST}Host: n2\r\n\r\n`],
    ["no host", "GET /livez HTTP/1.1\r\n\r\n"],
    [
      "a DELETE with a body",
      `DELETE /v1/kv/default/k HTTP/1.1\r\n${HOST}Content-Length: 1\r\n\r\nx`,
    ],
    [
      "a GET with a chunked one",
      `GET /livez HTTP/1.1\r\n${HOST}Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
    ],
    ["two lengths", `${PUT}Content-Length: 1\r\nContent-Length: 2\r\n\r\nvv`],
    [
      "a length and chunks",
      `${PUT}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
    ],
    ["another coding", `${PUT}Transfer-Encoding: gzip, chunked\r\n\r\n1\r\nv\r\n0\r\n\r\n`],
    [
      "fields after the body",
      `${PUT}Transfer-Encoding: chunked\r\n\r\n1\r\nv\r\n0\r\nKV-Write-Id: x\r\n\r\n`,
    ],
    ["another expectation", `${PUT}Content-Length: 1\r\nExpect: tea\r\n\r\nv`],
    ["CONNECT", `CONNECT n1:80 HTTP/1.1\r\n${HOST}\r\n`],
  ])("is refused, and writes nothing: %s", async (_, bytes) => {
    const close = bytes.replace("\r\n", "\r\nConnection: close\r\n");
    const answers = await exchange(await open(), close);
    expect([statuses(answers), codes(answers)]).toEqual([["400"], ["request-invalid"]]);
    expect(written).toEqual([]);
  });

  test("is served when only its target has the form for proxies", async () => {
    const ask = (target: string): string =>
      `GET ${target} HTTP/1.1\r\n${HOST}Connection: close\r\n\r\n`;
    const to = await open();
    expect(statuses(await exchange(to, ask("http://elsewhere:1/livez")))).toEqual(["200"]);
    expect(statuses(await exchange(to, ask("HTTP://n1/v1/kv/default/http://x?r=0")))).toEqual([
      "400",
    ]);
    expect(statuses(await exchange(to, ask("http:///livez")))).toEqual(["404"]);
    expect(statuses(await exchange(to, ask("ftp://n1/livez")))).toEqual(["404"]);
  });

  test("has no header beyond a number that goes unread", async () => {
    const many = "a:\r\n".repeat(2_500);
    const ask = `GET /livez HTTP/1.1\r\n${HOST}Connection: close\r\n${many}KV-Nonsense: x\r\n\r\n`;
    expect(codes(await exchange(await open(), ask))).toEqual(["header-invalid"]);
  });
});
