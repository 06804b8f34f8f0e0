import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { newBucket } from "../../../../../src/core/buckets/bucket-properties.ts";
import type { Mode } from "../../../../../src/core/buckets/bucket.ts";
import { FakeNode, problem } from "../../../../support/fakes/fake-node.ts";
import { kv } from "../../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";

function bucket(name: string, mode: Mode) {
  return { name, ...newBucket({ mode }, 3), ttlSeconds: null };
}

test("kv bucket ls and show omit properties that do not apply to the bucket's mode", async () => {
  const locks = { ...bucket("locks", "strong"), partitionSegments: 2 };
  const list = { documentVersion: 1, buckets: [bucket("default", "lww"), locks], removed: [] };
  await using node = await FakeNode.open(({ path }) => ({
    status: 200,
    body: JSON.stringify(path === "/v1/buckets" ? list : locks),
  }));
  const env = { KV_ENDPOINTS: node.url };
  expect((await kv(["bucket", "ls"], { env })).stdout.toString().split("\n")).toEqual([
    "BUCKET   MODE    N  R  W  DURABILITY  READ REPAIR  TTL  VALUE MAX  CHANGES  HISTORY  PARTITION SEGMENTS",
    "default  lww     3  2  2  sync        blocking     -    1MiB       off      -        -",
    "locks    strong  3  -  -  -           -            -    1MiB       off      -        2",
    "",
  ]);
  const shown = (await kv(["bucket", "show", "locks"], { env })).stdout.toString();
  const names = [...shown.matchAll(/^[a-z]\w*/gm)].map(([name]) => name);
  expect(names.join(" ")).toBe(
    "mode n ttlSeconds valueBytesMax changes deletesKeptSeconds partitionSegments",
  );
});

test("kv bucket create sends sizes as bytes, and rejects an unknown unit", async () => {
  await using node = await FakeNode.open(() => ({
    status: 200,
    body: JSON.stringify(bucket("b", "lww")),
  }));
  const create = (...flags: string[]) => kv(["bucket", "create", "b", "-e", node.url, ...flags]);
  await create("--quota-bytes", "10GB", "--value-bytes-max", "64KiB");
  await create("--quota-bytes", "none", "--value-bytes-max", "100");
  const { exitCode, stderr } = await create("--quota-bytes", "10gb");
  expect([exitCode, stderr]).toEqual([2, expect.stringContaining("unknown unit")]);
  const puts = node.requests.filter(({ method }) => method === "PUT");
  expect(puts.map(({ body }) => JSON.parse(body.toString()))).toEqual([
    { quotaBytes: 1e10, valueBytesMax: 65_536 },
    { quotaBytes: null, valueBytesMax: 100 },
  ]);
});

describe("kv bucket restore", () => {
  let folder = "";
  beforeEach(() => {
    folder = temporaryFolder();
  });

  async function restore(text: string, ...flags: readonly string[]) {
    const file = join(folder, "buckets.jsonl");
    await writeFile(file, text);
    await using node = await FakeNode.open(({ body }) => ({ status: 200, body }));
    const result = await kv(["bucket", "restore", file, ...flags], {
      env: { KV_ENDPOINTS: node.url },
    });
    const requests = node.requests.map(({ method, path, body }) => [
      `${method} ${path}`,
      JSON.parse(body.toString()) as unknown,
    ]);
    return { ...result, requests };
  }

  test("creates each bucket in the file with all its properties; --no-ttl drops the TTL", async () => {
    const rows = [
      { name: "carts", mode: "siblings", ttlSeconds: 60 },
      { name: "locks", mode: "strong", ttlSeconds: null },
    ];
    const text = rows.map((row) => `${JSON.stringify(row)}\n`).join("");
    const restored = await restore(text);
    expect(restored).toMatchObject({ exitCode: 0 });
    expect(restored.requests).toEqual([
      ["PUT /v1/buckets/carts", { mode: "siblings", ttlSeconds: 60 }],
      ["PUT /v1/buckets/locks", { mode: "strong", ttlSeconds: null }],
    ]);
    const [carts] = (await restore(text, "--no-ttl")).requests;
    expect(carts).toEqual(["PUT /v1/buckets/carts", { mode: "siblings", ttlSeconds: null }]);
  });

  test("names the bucket whose properties the cluster rejects", async () => {
    const file = join(folder, "buckets.jsonl");
    await writeFile(file, '{"name":"carts","n":3}\n');
    await using node = await FakeNode.open(() => problem("bucket-property-invalid"));
    // The fake node's error detail is "about CODE". Exit code 2 is a usage error.
    const result = await kv(["bucket", "restore", file], { env: { KV_ENDPOINTS: node.url } });
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("'carts': about bucket-property-invalid");
  });

  test.each([
    ["", "buckets.jsonl is empty"],
    ['{"name":"a","mode":"lww"}\n{"key":"k"}\n', "buckets.jsonl:2 does not describe a bucket"],
    ["BUCKET  MODE\n", "buckets.jsonl:1 does not describe a bucket"],
  ])("sends no request if the file is not a list of buckets: %j", async (text, why) => {
    const { requests, exitCode, stderr } = await restore(text);
    expect([exitCode, requests]).toEqual([2, []]);
    expect(stderr).toContain(why);
  });
});

test.for([
  ["source", /'b' has no mirror.* kv mirror add b --to http:\/\/west\n/],
  ["two-way", /--to http:\/\/west --two-way\n/],
  ["target", /^(?!.*mirror)/s],
] as const)("kv bucket create beside a %s mirror prints %s", async ([role, text]) => {
  const mirrors = [{ bucket: "a", role, peerUrls: ["http://west"] }];
  await using node = await FakeNode.open(({ path }) => ({
    status: 200,
    body: JSON.stringify(path === "/v1/mirrors" ? { mirrors } : bucket("b", "lww")),
  }));
  const { exitCode, stderr } = await kv(["bucket", "create", "b", "-e", node.url]);
  expect([exitCode, stderr]).toEqual([0, expect.stringMatching(text)]);
});
