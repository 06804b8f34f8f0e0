// `kv test quorum`, which reports whether R and W can be met and whether replicas agree. It exits with 0 if so, with 9
// if the cluster is degraded, and with 5 if a quorum is unavailable.
import { describe, expect, test } from "vitest";
import type { ClusterStatus } from "../../../../src/client/client.ts";
import { parseAddress } from "../../../../src/core/address.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { epochHashText, Layout } from "../../../../src/core/layout/layout.ts";
import { FakeNode, found, type Reply, type SeenRequest } from "../../../support/fakes/fake-node.ts";
import { statusOf } from "../../../support/processes/cluster-status.ts";
import { kv } from "../../../support/processes/shell.ts";

const IDS = ["n1", "n2", "n3"];
const address = parseAddress("127.0.0.1:1");
const { epoch } = new Layout({
  number: 1,
  members: IDS.map((id) => ({ id: parseNodeId(id), zone: undefined, address })),
});

type State = "up" | "down" | "hung" | "read-only" | "resyncing";
/** What a replica stores: the stale version 1, the current version 2, a newer tombstone, or nothing. */
type StoredVersion = 1 | 2 | "deleted" | "nothing";

interface FakeCluster {
  readonly access?: ClusterStatus["access"];
  /** The states of n1, n2 and n3. A resyncing node accepts writes, but serves no reads. */
  readonly states?: readonly State[];
  readonly bucket?: { readonly mode?: string; readonly r?: number; readonly w?: number };
  /** For each key, what n1, n2 and n3 store. */
  readonly keys?: Readonly<Record<string, readonly StoredVersion[]>>;
  /** The node's prediction of a read's result at each R. */
  readonly reads?: readonly object[];
}

function status(node: string, { access, bucket, states = [] }: FakeCluster): ClusterStatus {
  const state = states[IDS.indexOf(node)];
  const sizes = { mode: "lww", n: 3, r: 2, w: 2, ...bucket };
  const defaults = statusOf(node);
  return statusOf(node, {
    ...(access && { access }),
    version: "0.6.0",
    upgrade: { release: "0.6.0", final: "0.6.0", identity: "i", awaited: null, finalAt: null },
    epochHash: epochHashText(epoch),
    state: state === "read-only" ? state : "ready",
    resync: state === "resyncing" ? { cause: "lost", partitions: 256, awaited: [] } : null,
    members: defaults.members.map((member, at) =>
      states[at] === "down" ? { ...member, state: "unreachable" } : member,
    ),
    buckets: [{ name: "default", durability: "sync", valueBytesMax: 1, ...sizes }],
  });
}

/** The response to `?explain`: what each replica stores for the key. */
function explanation(key: string, { keys = {}, reads = [], states = [] }: FakeCluster): object {
  const stored = keys[key] ?? [2, 2, 2];
  const newest = stored.includes("deleted") ? "deleted" : 2;
  const reasons: Partial<Record<State, string>> = {
    down: "not-sent",
    resyncing: "resynchronising",
  };
  const replicas = IDS.map((node, at) => {
    const reason = reasons[states[at] ?? "up"];
    if (reason !== undefined) return { node, answer: "refused", reason, record: null };
    const ok = { node, answer: "ok", reason: null };
    if (stored[at] === "nothing") return { ...ok, relation: "absent", record: null };
    const version = {
      dot: String(stored[at]),
      time: "2026-01-01T00:00:00.000Z",
      counter: stored[at] === 1 ? 1 : 2,
      tombstone: stored[at] === "deleted",
      contentType: null,
      contentEncoding: null,
      expiresAt: null,
      expiredBy: [],
    };
    const relation = stored[at] === newest ? "equal" : "behind";
    return { ...ok, relation, record: { versions: [version] } };
  });
  const placement = { node: "n1", partition: 7, epoch: 1, n: 3, preferenceList: [] };
  return { ...placement, newest: [String(newest)], replicas, reads };
}

/** Pages of two keys, merged from the first R replicas as a node would. */
function listing(query: URLSearchParams, { keys = {} }: FakeCluster): object {
  const r = Number(query.get("r") ?? 2);
  const live = Object.entries(keys)
    .map(([key, stored]) => [key, stored.slice(0, r)] as const)
    .filter(([, stored]) => !stored.includes("deleted") && stored.some((one) => one !== "nothing"))
    .map(([key]) => ({ key }));
  const from = Number(query.get("cursor") ?? 0);
  return {
    keys: live.slice(from, from + 2),
    cursor: from + 2 < live.length ? `${from + 2}` : null,
  };
}

function respond({ path, query }: SeenRequest, cluster: FakeCluster): Reply {
  const json = (body: object): Reply => found(JSON.stringify(body));
  if (path === "/readyz") return found("ok");
  if (path === "/v1/cluster") return json(status("n1", cluster));
  if (path === "/v1/nodes") {
    const nodes = IDS.map((node, at) =>
      ["down", "hung"].includes(cluster.states?.[at] ?? "up")
        ? { node, state: "unreachable", status: null }
        : { node, state: "ready", status: status(node, cluster) },
    );
    return json({ nodes });
  }
  const key = Buffer.from(path.split("/").at(-1) ?? "", "base64url").toString();
  return json(query.has("explain") ? explanation(key, cluster) : listing(query, cluster));
}

async function runQuorum(cluster: FakeCluster, ...args: readonly string[]) {
  await using node = await FakeNode.open((request) => respond(request, cluster));
  const { exitCode, stdout, stderr } = await kv(["test", "quorum", "-e", node.url, ...args]);
  return { exitCode, stdout: stdout.toString(), stderr, requests: node.requests };
}

describe.for([{ args: [] }, { args: ["k"] }])("kv test quorum $args (N=3)", ({ args }) => {
  const STRONG = { mode: "strong" };
  test.for<
    [
      states: string,
      bucket: FakeCluster["bucket"],
      flags: string,
      canRead: boolean,
      canWrite: boolean,
      exitCode: number,
    ]
  >([
    ["up up up", {}, "", true, true, 0],
    ["up up down", {}, "", true, true, 9],
    ["up up down", {}, "--r all", false, true, 5],
    ["up up down", {}, "--w 3", true, false, 5],
    ["up down down", {}, "", false, false, 5],
    ["up down down", {}, "--r 1 --w one", true, true, 9],
    ["up read-only down", {}, "", true, false, 5],
    ["up resyncing read-only", {}, "", true, true, 9],
    ["up resyncing read-only", STRONG, "", true, false, 5],
    // The timestamp query phase fails, although W replicas accept writes.
    ["up resyncing down", {}, "", false, false, 5],
    ["up up down", { r: 3, w: 1 }, "", false, false, 5],
    // One replica would do, but the configuration lease needs a majority.
    ["up down down", { r: 1, w: 3 }, "", false, false, 5],
  ])(
    "with nodes '%s', bucket settings %j and flags '%s', reports readable=%s, writable=%s and exits with %i",
    async (row) => {
      const [states, bucket = {}, flags, read, write, exitCode] = row;
      const cluster = { states: states.split(" ") as State[], bucket };
      const result = await runQuorum(
        cluster,
        ...args,
        "-o",
        "json",
        ...flags.split(" ").filter(Boolean),
      );
      expect(JSON.parse(result.stdout)).toMatchObject({
        read: { met: read },
        write: { met: write },
      });
      expect(result.exitCode).toBe(exitCode);
    },
  );
});

test("kv test quorum counts a hung member as unreachable, even before its peers detect the failure", async () => {
  const { stdout, exitCode } = await runQuorum({ states: ["up", "up", "hung"] });
  // n3 serves neither reads nor writes, and is a replica of all 256 partitions.
  expect(stdout).toMatch(/^n3 +unreachable +no +no +256$/m);
  expect(exitCode).toBe(9);
});

describe("kv test quorum KEY", () => {
  test("shows which replicas agree, are stale or lack the key", async () => {
    const { stdout, exitCode } = await runQuorum({ keys: { k: [2, 1, "nothing"] } }, "k");
    expect(stdout).toMatch(/^n1 .* agrees\nn2 .* stale\nn3 .* nothing +missing$/m);
    expect(exitCode).toBe(9);
  });

  test("counts a replica that has garbage-collected a tombstone as agreeing with those that still store it", async () => {
    const result = await runQuorum({ keys: { k: ["deleted", "deleted", "nothing"] } }, "k");
    expect(result.exitCode).toBe(0);
  });

  test("reports that the read quorum cannot be met if blocking read repair would fail", async () => {
    const reads = [{ r: 2, results: [{ outcome: "read-unconfirmed" }] }];
    const { stdout, exitCode } = await runQuorum({ keys: { k: [2, 1, 1] }, reads }, "k");
    expect(stdout).toMatch(/^read quorum: +cannot be met: .*read repair$/m);
    expect(exitCode).toBe(5);
  });
});

describe("kv test quorum --prefix", () => {
  const keys: FakeCluster["keys"] = {
    a: [2, 2, 2],
    b: ["nothing", "nothing", 2],
    c: [1, "deleted", "deleted"],
    d: [2, 1, 2],
    e: [2, 2, 2],
  };

  test("reports missing keys, stale keys and missed deletes without triggering read repair", async () => {
    const { stdout, exitCode, requests } = await runQuorum({ keys }, "--prefix", "");
    expect(stdout.match(/^'.*/gm)).toEqual([
      "'b': n1 missing, n2 missing, n3 agrees",
      "'c': n1 stale, n2 agrees, n3 agrees",
      "'d': n1 agrees, n2 stale, n3 agrees",
    ]);
    expect(stdout).toContain("5 checked, 3 differing");
    expect(exitCode).toBe(9);
    // A write, a listing with values, or an ordinary read of one key.
    const mayRepair = ({ method, path, query }: SeenRequest): boolean =>
      method !== "GET" ||
      query.has("values") ||
      (/^\/v1\/kv.*[^/]$/.test(path) && !query.has("explain"));
    expect(requests.filter(mayRepair)).toEqual([]);
  });

  test("lists keys from the live replicas only, and warns about it", async () => {
    const result = await runQuorum(
      { keys, states: ["up", "up", "down"] },
      "--prefix",
      "",
      "-o",
      "jsonl",
    );
    const lines = result.stdout.trim().split("\n");
    expect(lines.map((line): unknown => JSON.parse(line))).toMatchObject([
      { kind: "key", key: "c" },
      { kind: "key", key: "d" },
      { kind: "summary", listedFrom: 2, keys: { checked: 4, incomplete: 4 }, verdict: "degraded" },
    ]);
    expect(result.stderr).toContain("listed from 2 of 3 replicas");
  });

  test("compares no keys of a strong bucket without a majority", async () => {
    const cluster: FakeCluster = {
      keys,
      states: ["up", "down", "down"],
      bucket: { mode: "strong" },
    };
    const { stderr, exitCode } = await runQuorum(cluster, "--prefix", "");
    expect(stderr).toContain("no keys were compared");
    expect(exitCode).toBe(5);
  });
});

test.for<[string, string, number, string]>([
  ["k --prefix p", "lww", 2, "not both"],
  ["--r 4", "lww", 2, "--r 4 is above N=3"],
  ["--w 1", "strong", 2, "takes no --r or --w"],
  ["-b other", "lww", 3, "bucket 'other'"],
])(
  "`kv test quorum %s` is rejected for a bucket in %s mode, with exit code %i",
  async ([args, mode, exitCode, message]) => {
    const result = await runQuorum({ bucket: { mode } }, ...args.split(" "));
    expect(result).toMatchObject({
      exitCode,
      stdout: "",
      stderr: expect.stringContaining(message),
    });
  },
);

test("kv test quorum exits with 8 if no endpoint responds", async () => {
  await using node = await FakeNode.open(() => "reset");
  expect((await kv(["test", "quorum", "-e", node.url])).exitCode).toBe(8);
});

test("with the cluster's users, a minority cannot meet even weak quorums", async () => {
  const access = { clients: "any", users: "0a1b", source: "cluster" };
  const result = await runQuorum({ access, states: ["up", "down", "down"] }, "-r", "1", "-w", "1");
  expect(result.exitCode).toBe(5);
  expect(result.stdout).toContain("cannot authenticate");
});
