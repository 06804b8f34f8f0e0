import { execFile } from "node:child_process";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { KvClient } from "../../src/client/client.ts";
import type { Reading } from "../../src/client/client.ts";
import { FORMAT_RELEASE } from "../../src/core/releases/features.ts";
import { kvMain } from "../support/build-of.ts";
import { formerRelease, needsFormer } from "../support/former/release.ts";
import { needs } from "../support/needs.ts";
import { startCluster } from "../support/processes/cluster.ts";
import type { Cluster, ClusterOptions } from "../support/processes/cluster.ts";
import { kv, RealKv } from "../support/processes/real-kv.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { untilFinal } from "./backup/until-final.ts";

const run = promisify(execFile);

/** What version 0.1.0 stored and exported; make.sh beside the files made them. */
const RELEASED = join(import.meta.dirname, "../released");
const LARGE_BYTES = 1_000;
const ROWS = join(RELEASED, "rows.jsonl");
const HELD = {
  default: { bytes: ["image/png AP8="], text: ["application/octet-stream aGVsbG8="] },
  carts: {
    "beside-deleted": ["application/octet-stream bGVmdA=="],
    "beside-expired": ["application/octet-stream bGVmdA=="],
    both: ["application/octet-stream YXBwbGVz", "application/octet-stream cGVhcnM="],
  },
  jobs: { job: ["application/octet-stream Mg=="] },
};

/** What the cluster holds that make-cluster.sh made: a letter and a number stand for a text of so many letters. */
const CLUSTER_HELD = {
  default: {
    empty: ["application/octet-stream "],
    large: ["f 20000"],
    largest: ["b 1000000"],
    text: ["text/plain aGVsbG8gYWdhaW4="],
  },
  carts: {
    both: [
      "application/octet-stream YXBwbGVz",
      "application/octet-stream cGVhcnM=",
      "application/octet-stream cGx1bXM=",
    ],
    large: ["c 20000", "d 20000"],
    merged: ["application/octet-stream d2hvbGU="],
  },
  jobs: { job: ["application/octet-stream Mg=="], large: ["e 20000"] },
  single: { one: ["application/octet-stream MQ=="], two: ["application/octet-stream Mg=="] },
};

const RELEASE_0_4 = { commit: "072a6122", version: "0.4.0" };
const RELEASE_0_5 = { commit: "78f7fd13", version: "0.5.0" };
const RELEASE_0_6 = { commit: "6ab6a233", version: "0.6.0" };
/** From 0.4.0 on it also has a bucket whose changes can be followed. */
const FOLLOWED_HELD = {
  ...CLUSTER_HELD,
  news: {
    changed: ["application/octet-stream YWZ0ZXI="],
    kept: ["application/octet-stream YmVmb3Jl"],
  },
};
/** Later than all that it stored, and before the cursor beside it is too old. */
const FOLLOWED_AT = Date.UTC(2025, 0);

test("what the released version stored and exported is whole: buckets, values, siblings, deletes, expired values", async () => {
  const data = temporaryFolder();
  await mkdir(join(data, "db"));
  const files = JSON.parse(await readFile(join(RELEASED, "data.json"), "utf8")) as object;
  for (const [name, content] of Object.entries(files)) {
    await writeFile(join(data, "db", name), Buffer.from(String(content), "base64"));
  }
  await using cluster = await startCluster({
    nodes: 1,
    nodeOptions: { clusterId: "quorate" },
    data: () => data,
  });
  await using client = new KvClient({ endpoints: cluster.urls });
  expect(await held(client)).toEqual(HELD);
  const { buckets, removed } = await client.buckets();
  expect(buckets.map(({ name, mode }) => [name, mode])).toEqual([
    ["carts", "siblings"],
    ["default", "lww"],
    ["jobs", "strong"],
  ]);
  expect(removed).toEqual(["gone"]);

  await client.put("text", "changed");
  await client.delete("job", { bucket: "jobs" });
  const env = { KV_ENDPOINTS: cluster.urls.join(",") };
  const { exitCode, stderr } = await new RealKv(["import", ROWS, "-q"], { env }).ended;
  expect([exitCode, stderr]).toEqual([0, ""]);
  expect(await held(client)).toEqual(HELD);
  await cluster.stop();
});

/** The first and the last program that calls itself 0.1.0, and those of later releases, which had made theirs final. */
test.each([
  { commit: "bbc5f6d", final: null },
  { commit: "c877369", final: null },
  { commit: "9ea633b7", final: "0.2.0" },
  { commit: "ff792800", final: "0.3.0", single: 2 },
  { commit: RELEASE_0_4.commit, final: "0.4.0", single: 2, wanted: FOLLOWED_HELD },
  { commit: RELEASE_0_5.commit, final: "0.5.0", single: 2, wanted: FOLLOWED_HELD },
  {
    commit: RELEASE_0_6.commit,
    final: "0.6.0",
    single: 2,
    wanted: FOLLOWED_HELD,
    others: ["leases"],
  },
])(
  "a cluster that $commit stored is whole, also once it is final: after changes of its members, a crash, and writes that one of them missed",
  async ({ commit, final, single = 1, wanted = CLUSTER_HELD, others = [] }) => {
    await using cluster = await storedCluster(commit);
    await using client = new KvClient({ endpoints: cluster.urls });
    expect(await held(client, wanted)).toEqual(wanted);
    const { buckets, removed } = await client.buckets();
    expect(buckets.map(({ name }) => name)).toEqual([...Object.keys(wanted), ...others].sort());
    expect(removed).toEqual(["gone"]);
    expect(buckets.find(({ name }) => name === "single")?.n).toBe(single);

    // Once none of them can go back, what the released version cannot read may be written.
    const status = await client.cluster(`${cluster.urls[0]}`);
    expect(status.upgrade).toMatchObject({ release: FORMAT_RELEASE, final, awaited: null });
    await client.finaliseUpgrade(FORMAT_RELEASE);
    await client.put("large", "f".repeat(20_000));
    expect(await held(client, wanted)).toEqual(wanted);
    await Promise.all(Object.values(cluster.nodes).map((node) => node.restart()));
    await cluster.mend();
    expect(await held(client, wanted)).toEqual(wanted);
    await cluster.stop();
  },
);

test.each([RELEASE_0_4, RELEASE_0_5, RELEASE_0_6])(
  "a full and an incremental backup of $version are restored completely",
  async ({ commit }) => {
    const stored = await storedFiles(commit);
    await using cluster = await startCluster({ nodes: 3 });
    await using client = new KvClient({ endpoints: cluster.urls });
    await untilFinal(cluster, client);
    const restore = ["backup", "restore", join(stored, "increment"), "-e", cluster.urls.join()];
    expect(await kv(restore)).toMatchObject({ exitCode: 0 });
    expect(await held(client, FOLLOWED_HELD)).toEqual(FOLLOWED_HELD);
  },
);

test.each([RELEASE_0_5, RELEASE_0_6])(
  "an export of $version is imported completely",
  async ({ commit }) => {
    const stored = await storedFiles(commit);
    await using cluster = await startCluster({ nodes: 1 });
    await using client = new KvClient({ endpoints: cluster.urls });
    await client.putBucket("carts", { mode: "siblings" });
    await client.putBucket("jobs", { mode: "strong" });
    for (const bucket of ["single", "news"]) await client.putBucket(bucket, {});
    const imported = await kv(["import", join(stored, "export.jsonl"), "-e", cluster.urls.join()]);
    expect(imported).toMatchObject({ exitCode: 0 });
    expect(await held(client, FOLLOWED_HELD)).toEqual(FOLLOWED_HELD);
  },
);

test.skipIf(!needs("faketime")).each([
  { ...RELEASE_0_4, cursor: "cursor", unread: {} },
  { ...RELEASE_0_5, cursor: "cursor", unread: {} },
  { ...RELEASE_0_5, cursor: "cursor-in-snapshot", unread: { kept: "before" } },
  { ...RELEASE_0_6, cursor: "cursor", unread: {} },
  { ...RELEASE_0_6, cursor: "cursor-in-snapshot", unread: { kept: "before" } },
])(
  "a subscriber resumes from a $cursor of $version, and receives a later delete",
  async ({ commit, cursor, unread }) => {
    const behindSeconds = Math.ceil((Date.now() - FOLLOWED_AT) / 1_000);
    const stored = await storedFiles(commit);
    await using cluster = await clusterUpon(stored, {
      wrap: () => ["faketime", "-f", `-${behindSeconds}s`],
    });
    await using client = new KvClient({ endpoints: cluster.urls });
    let since = (await readFile(join(stored, cursor), "utf8")).trim();
    const told = new Map<unknown, string>();
    for (let isCurrent = false; !isCurrent;) {
      const page = await client.changesPage("news", { since, values: true });
      for (const change of page.changes) {
        told.set(change.key, change.kind === "value" ? change.text() : change.kind);
      }
      ({ isCurrent, cursor: since } = page);
    }
    expect(Object.fromEntries(told)).toEqual({ changed: "after", deleted: "absent", ...unread });
  },
);

test("counters, leases and tokens of 0.6.0 keep working", async () => {
  const stored = await storedFiles(RELEASE_0_6.commit);
  // Tokens are signed with the secret, and the stored cluster had none.
  await using cluster = await clusterUpon(stored, { wrap: () => ["env", "-u", "KV_SECRET"] });
  const token = async (name: string): Promise<string> =>
    (await readFile(join(stored, "tokens", name), "utf8")).trim();
  const send = async (path: string, init?: RequestInit): Promise<string> => {
    const response = await fetch(`${cluster.urls[0]}/v1/kv/${path}`, init);
    return `${response.status} ${(await response.text()).trim()}`;
  };
  const retry = { "KV-Write-Id": "add-3", "KV-Attempt": "2" };
  expect(await send("leases/counter?increment=3", { method: "POST", headers: retry })).toBe(
    "200 3",
  );
  expect(await send("leases/counter?increment=1", { method: "POST" })).toBe("200 8");
  expect(await send("leases/lasting")).toBe("200 value");
  expect(await send("leases/one-time")).toMatch(/^404 /);

  const session = { "KV-Session": await token("session") };
  expect(await send("default/text", { headers: session })).toBe("200 hello again");
  expect(await send(`single/?cursor=${await token("listing")}`)).toMatch(/^200 (?!.*"one").*"two"/);
  // The context covers the two siblings that were written before the third.
  await send("carts/both", { method: "DELETE", headers: { "KV-Context": await token("context") } });
  await using client = new KvClient({ endpoints: cluster.urls });
  const left = valuesOf(await client.get("both", { bucket: "carts" }));
  expect(left).toEqual(["application/octet-stream cGx1bXM="]);
});

test.skipIf(!needsFormer())(
  "a cluster that 0.5.0 stored is upgraded through 0.6.0, which refuses it once it is final",
  async () => {
    const { main } = formerRelease();
    const upgraded = new Set<string>();
    await using cluster = await storedCluster(RELEASE_0_5.commit, (id) =>
      upgraded.has(id) ? kvMain(undefined) : main,
    );
    await using client = new KvClient({ endpoints: cluster.urls });
    expect(await held(client, CLUSTER_HELD)).toEqual(CLUSTER_HELD);
    for (const node of Object.values(cluster.nodes)) {
      upgraded.add(node.id);
      await node.restart();
      await cluster.mend();
      expect(await held(client, CLUSTER_HELD)).toEqual(CLUSTER_HELD);
    }
    await client.finaliseUpgrade(FORMAT_RELEASE);

    const n1 = cluster.node("n1");
    upgraded.delete("n1");
    await n1.stop();
    n1.start();
    n1.expectEnd();
    expect((await n1.ended()).code).not.toBe(0);
    expect(n1.log()).toContain(`the cluster's upgrade to ${FORMAT_RELEASE} is final`);
    upgraded.add("n1");
    await cluster.mend();
    expect(await held(client, CLUSTER_HELD)).toEqual(CLUSTER_HELD);
    await cluster.stop();
  },
);

/** Starts the nodes on the directories that make-cluster.sh has made with the program of a commit. */
async function storedCluster(commit: string, main?: (id: string) => string): Promise<Cluster> {
  return clusterUpon(await storedFiles(commit), { main });
}

/** @returns the folder with all that make-cluster.sh has made with the program of a commit */
async function storedFiles(commit: string): Promise<string> {
  const folder = temporaryFolder();
  await run("tar", ["-xzf", join(RELEASED, `cluster-${commit}.tar.gz`), "-C", folder]);
  return folder;
}

function clusterUpon(stored: string, options: Partial<ClusterOptions>): Promise<Cluster> {
  return startCluster({
    nodes: 3,
    nodeOptions: { clusterId: "quorate" },
    data: (id) => join(stored, id),
    ...options,
  });
}

/** The values of all keys that the buckets list. */
async function held(client: KvClient, buckets: object = HELD): Promise<unknown> {
  const found = Object.keys(buckets).map(async (bucket) => {
    const values = new Map<unknown, readonly string[]>();
    for await (const { keys } of client.list({ bucket, timeoutMs: 10_000 })) {
      for (const key of keys) values.set(key, valuesOf(await client.get(key, { bucket })));
    }
    return [bucket, Object.fromEntries(values)] as const;
  });
  return Object.fromEntries(await Promise.all(found));
}

function valuesOf(reading: Reading): readonly string[] {
  const contents =
    reading.kind === "siblings" ? reading.siblings : reading.kind === "value" ? [reading] : [];
  return contents.map((it) => textOf(it.contentType, Buffer.from(it.value ?? ""))).sort();
}

function textOf(contentType: string | undefined, value: Buffer): string {
  const letter = value.toString("latin1", 0, 1);
  const isRepeated =
    value.length >= LARGE_BYTES && value.equals(Buffer.alloc(value.length, letter));
  return isRepeated ? `${letter} ${value.length}` : `${contentType} ${value.toString("base64")}`;
}
