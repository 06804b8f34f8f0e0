// `importTarget(handler)` is an empty node that passes each write, batched or not, to the handler.
// `withReadiness` adds /readyz and batch support to a fake node.
// `rows(n)` is n JSON lines such as {"key":"k0","value":"v0"}. Only a retry has the header kv-attempt.
import { writeFile } from "node:fs/promises";
import { describe, expect, test } from "vitest";
import { splitBatch } from "../../../support/fakes/fake-batch.ts";
import {
  FakeNode,
  WRITTEN,
  storesValues,
  problem,
  type SeenRequest,
} from "../../../support/fakes/fake-node.ts";
import { withReadiness, rows, importTarget, writes } from "../../../support/fakes/fake-rows.ts";
import { rowsFolder } from "../../../support/rows-folder.ts";
import { kv } from "../../../support/processes/shell.ts";

const { file } = rowsFolder();

describe("concurrent rows of kv import and kv export", () => {
  const isBatch = ({ path }: SeenRequest) => path === "/v1/batch";
  const argv = (node: FakeNode) => ["-e", node.url, "--concurrency", "32"];

  test("are batched by both import and export", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    await writeFile(file, rows(640));
    await kv(["import", file, ...argv(node)]);
    expect(writes(node)).toHaveLength(640);
    // Fewer than 160 requests means more than 4 rows per request.
    expect(node.requests.length, "requests of the import").toBeLessThan(160);
    node.requests.length = 0;
    const result = await kv(["export", "-", "--keys", file, ...argv(node)]);
    expect(result.stdout.toString().split("\n")).toHaveLength(641);
    expect(node.requests.length, "requests of the export").toBeLessThan(160);
  });

  test("are not batched if their values are large", async () => {
    await using node = await FakeNode.open(withReadiness(storesValues()));
    const value = "x".repeat(20_000);
    await writeFile(file, rows(64).replaceAll('"v', `"${value}`));
    await kv(["import", file, ...argv(node)]);
    expect(
      node.requests
        .filter(isBatch)
        .flatMap(splitBatch)
        .map(({ method }) => method),
    ).not.toContain("PUT");
    node.requests.length = 0;
    await kv(["export", "-", "--keys", file, ...argv(node)]);
    expect(
      node.requests.filter(isBatch).length,
      "batches sent before the value size is known",
    ).toBeLessThan(3);
  });

  test("are retried individually with the same write id if they fail in a batch", async () => {
    const ids = new Map<string, Set<unknown>>();
    await using node = await FakeNode.open(
      importTarget(({ path, headers }) => {
        const known = ids.get(path) ?? new Set();
        ids.set(path, known.add(headers["kv-write-id"]));
        return headers["kv-attempt"] === undefined ? problem("write-unknown") : WRITTEN;
      }),
    );
    await writeFile(file, rows(32));
    const result = await kv(["import", file, ...argv(node)]);
    expect(result.stdout.toString()).toMatch(/^imported 32, retried 32, refused 0, /);
    expect([...ids.values()].map(({ size }) => size)).toEqual(Array(32).fill(1));
  });

  test("are sent individually once a proxy responds to a batch with route-not-found", async () => {
    const store = storesValues();
    await using node = await FakeNode.open((request) => {
      if (request.path === "/readyz") return { status: 200 };
      return isBatch(request) ? problem("route-not-found") : store(request);
    });
    await writeFile(file, rows(320));
    const result = await kv(["import", file, ...argv(node)]);
    expect(result.stdout.toString()).toMatch(/^imported 320, retried 0, refused 0, /);
    expect(node.requests.filter(isBatch).length, "only the initial batches").toBeLessThan(3);
  });

  test("are sent individually if a proxy responds to a batch with its own error page", async () => {
    const store = storesValues();
    await using node = await FakeNode.open((request) => {
      if (request.path === "/readyz") return { status: 200 };
      return isBatch(request) ? { status: 403, body: "<html>" } : store(request);
    });
    await writeFile(file, rows(32));
    const result = await kv(["import", file, ...argv(node)]);
    expect(result.stdout.toString()).toMatch(/^imported 32, /);
    const copy = await kv(["export", "-", "--keys", file, ...argv(node)]);
    expect(copy.stderr).toMatch(/^kv: exported 32, missing 0, failed 0, /);
  });
});
