// `kv rollback` against a fake node, for what a real one cannot be made to do at a chosen moment.
import { expect, test } from "vitest";
import { withBatchSupport } from "../../../support/fakes/fake-batch.ts";
import {
  FakeNode,
  found,
  problem,
  WRITTEN,
  type Behaviour,
} from "../../../support/fakes/fake-node.ts";
import { kv } from "../../../support/processes/shell.ts";

/** The node's clock is years behind this machine's. */
const [SINCE, CHANGED, NOW, LATER] = [0, 5, 10, 11].map((second) =>
  new Date(Date.UTC(2020, 0, 1, 0, 0, second)).toISOString(),
);

function pageOf(keys: Record<string, string | undefined>, cursor: string | null) {
  const versions = Object.entries(keys).map(([key, lastModified]) => ({
    key,
    etag: '"e"',
    writeId: "w",
    lastModified,
    deleted: true,
    current: true,
  }));
  const page = { versions, cursor, mode: "strong", since: SINCE, earliest: SINCE, now: NOW };
  return found(JSON.stringify(page));
}

/** A node whose keys "a" and "b" were deleted since the target. */
function openNode(
  secondPage: ReturnType<Behaviour>,
  onPut: Behaviour = () => WRITTEN,
  first = { a: CHANGED, b: CHANGED },
) {
  return FakeNode.open(
    withBatchSupport((request) => {
      const { method, path, query } = request;
      if (path === "/readyz") return found("{}");
      if (path.startsWith("/v1/history/"))
        return query.has("cursor") ? secondPage : pageOf(first, "next");
      if (method === "PUT") return onPut(request);
      const isOld =
        query.has("at") || path.endsWith(`/${Buffer.from("stale").toString("base64url")}`);
      return isOld ? found("old", { "kv-write-id": "old" }) : problem("key-not-found");
    }),
  );
}

async function rollBack({ url }: FakeNode) {
  const result = await kv(["rollback", "--all", "--to", "10m ago", "-e", url]);
  return { ...result, stdout: result.stdout.toString() };
}

test("an age is counted once, by the node's clock", async () => {
  await using node = await openNode(pageOf({}, null));
  expect(await rollBack(node)).toMatchObject({ exitCode: 0 });
  expect(new Set(node.requests.flatMap(({ query }) => query.get("at") ?? []))).toEqual(
    new Set([SINCE]),
  );
});

test("a key that is written before the rollback gets to its page is left alone", async () => {
  await using node = await openNode(pageOf({ c: LATER, d: CHANGED }, null));
  const { exitCode, stdout } = await rollBack(node);
  expect(exitCode).toBe(9);
  expect(stdout).toContain("conflict  c: written while the rollback ran\nrestore   d\n");
});

test("so is one that is written while the first page is read", async () => {
  await using node = await openNode(pageOf({}, null), undefined, { a: CHANGED, b: LATER });
  expect((await rollBack(node)).stdout).toContain("restore   a\nconflict  b: written while");
});

test("a read that has missed the bad write does not count as rolled back", async () => {
  await using node = await openNode(pageOf({ stale: CHANGED }, null));
  expect(await rollBack(node)).toMatchObject({ exitCode: 9 });
});

test("it says so if its target leaves the history halfway", async () => {
  await using node = await openNode(problem("history-not-covered"));
  expect(await rollBack(node)).toMatchObject({
    exitCode: 4,
    stdout: expect.stringContaining("restored 1"),
    stderr: expect.stringContaining(`incomplete: the history no longer covers ${SINCE}`),
  });
});

test.each([
  ["quota-exceeded", 9],
  ["bucket-read-only", 4],
] as const)("writes that fail with %s exit with %i", async (code, exitCode) => {
  await using node = await openNode(pageOf({}, null), () => problem(code));
  expect(await rollBack(node)).toMatchObject({
    exitCode,
    stderr: expect.stringContaining(`repeat it with --to ${SINCE}`),
  });
});

test.each([
  [["--to", "1m ago"], "exactly one of KEY, --prefix and --all"],
  [["config", "--all", "--to", "1m ago"], "To name the bucket, use -b."],
  [["--prefix", "", "--to", "1m ago"], "--prefix is empty"],
  [["--prefix", "--dry-run", "--to", "1m ago"], "--prefix has no value"],
  [["--all", "--by", "", "--to", "1m ago"], "--by has no value"],
  [["--all", "--to", "2027-01-10 14:30"], "a time with its zone"],
  [["--all"], "--to"],
])("kv rollback %j is refused before any request", async (argv, message) => {
  await using node = await FakeNode.open(() => "reset");
  const result = await kv(["rollback", "-e", node.url, ...argv]);
  expect(result).toMatchObject({ exitCode: 2, stderr: expect.stringContaining(message) });
  expect(node.requests).toEqual([]);
});
