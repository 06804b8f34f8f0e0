// Two clusters with the same id and the same bucket names are backed up, and restored into one bucket.
// `--apply-deletes` must delete what a cluster has deleted, and nothing that came from the other.
// Release 0.7.0 recorded no cluster identity in restored values, and in backups only with a change feed or a strong bucket.
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvClient, type BucketSettings } from "../../../src/client/client.ts";
import { needsCommit } from "../../support/needs.ts";
import { previousRelease } from "../../support/previous-release/release.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { kv as kvProcess } from "../../support/processes/real-kv.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { untilFinalised } from "./until-final.ts";

const RELEASE_0_7_0 = "28874f22";
const UPDATE = ["--existing", "replace", "--apply-deletes"];

interface Site {
  readonly cluster: Cluster;
  readonly client: KvClient;
}
type Release = "current" | "0.7.0";

let a: Site;
let b: Site;
let scenarios = 0;

async function openSite(): Promise<Site> {
  const cluster = await startCluster({ nodes: 1 });
  const client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
  await untilFinalised(cluster, client);
  return { cluster, client };
}

beforeAll(async () => {
  [a, b] = await Promise.all([openSite(), openSite()]);
});

afterAll(async () => {
  for (const { cluster, client } of [a, b]) {
    await client.close();
    await cluster.stop();
  }
});

async function run(release: Release, { cluster }: Site, argv: readonly string[]) {
  const all = ["backup", ...argv, "-e", cluster.urls.join()];
  return release === "current"
    ? kv(all)
    : kvProcess(all, { command: previousRelease(RELEASE_0_7_0).kv });
}

/** A bucket that exists in both clusters, a directory of backups, and a standby bucket in cluster b. */
class Scenario {
  readonly bucket = `source-${(scenarios += 1)}`;
  readonly folder = temporaryFolder();
  readonly #standby = `standby-${scenarios}`;
  #files = 0;

  static async of(properties: BucketSettings, keys: { a: string[]; b: string[] }) {
    const scenario = new Scenario();
    const { bucket } = scenario;
    for (const [{ client }, own] of [
      [a, keys.a],
      [b, keys.b],
    ] as const) {
      await client.admin.putBucket(bucket, { blindWrites: "overwrite", ...properties });
      for (const key of own) await client.put(key, "v", { bucket });
    }
    return scenario;
  }

  async backUp(site: Site, release: Release = "current", ...flags: string[]): Promise<string> {
    const file = join(this.folder, String((this.#files += 1)));
    const { exitCode, stderr } = await run(release, site, ["create", file, ...flags]);
    if (exitCode !== 0) throw new Error(`the backup failed: ${stderr}`);
    return file;
  }

  restore(path: string, flags: readonly string[] = UPDATE, release: Release = "current") {
    return run(release, b, [
      "restore",
      path,
      "--only",
      this.bucket,
      "--as",
      this.#standby,
      ...flags,
      // 0.7.0 did not record whether a cluster had users.
      ...(release === "current" ? ["--allow-anonymous"] : []),
    ]);
  }

  async deleteInA(key: string): Promise<void> {
    await a.client.delete(key, { bucket: this.bucket });
  }

  async standbyKeys(): Promise<readonly unknown[]> {
    const found: unknown[] = [];
    for await (const { keys } of b.client.list({ bucket: this.#standby })) found.push(...keys);
    return found;
  }
}

const KEYS = { a: ["a", "a-deleted", "both"], b: ["b", "both"] };

// These run first: once a cluster has a change feed or a strong bucket, its backups by 0.7.0 have an identity.
describe.skipIf(!needsCommit(RELEASE_0_7_0))("without a cluster identity", () => {
  test("a standby that 0.7.0 filled from two clusters with a common key loses only the deleted key", async () => {
    const scenario = await Scenario.of({}, KEYS);
    await scenario.restore(await scenario.backUp(b, "0.7.0"), UPDATE, "0.7.0");
    await scenario.restore(await scenario.backUp(a), ["--existing", "keep"], "0.7.0");
    await scenario.deleteInA("a-deleted");
    await scenario.backUp(a);
    expect(await scenario.restore(scenario.folder)).toMatchObject({ exitCode: 0 });
    expect(await scenario.standbyKeys()).toEqual(["a", "b", "both"]);
  });

  test("a standby that 0.7.0 updated loses a key that is deleted after the upgrade", async () => {
    const scenario = await Scenario.of({}, KEYS);
    await scenario.restore(await scenario.backUp(a, "0.7.0"), UPDATE, "0.7.0");
    await scenario.deleteInA("a-deleted");
    await scenario.backUp(a);
    await scenario.restore(scenario.folder);
    expect(await scenario.standbyKeys()).toEqual(["a", "both"]);
  });

  test("full backups by 0.7.0 delete nothing until --ignore-identity is given", async () => {
    const scenario = await Scenario.of({}, KEYS);
    await scenario.restore(await scenario.backUp(a, "0.7.0"));
    await scenario.deleteInA("a-deleted");
    await scenario.backUp(a, "0.7.0");
    const { exitCode, stderr } = await scenario.restore(scenario.folder);
    expect(exitCode).toBe(0);
    expect(stderr).toContain("restore again with --ignore-identity");
    expect(await scenario.standbyKeys()).toEqual(KEYS.a);
    await scenario.restore(scenario.folder, [...UPDATE, "--ignore-identity"]);
    expect(await scenario.standbyKeys()).toEqual(["a", "both"]);
    await scenario.backUp(b, "0.7.0");
    await scenario.restore(scenario.folder);
    expect(await scenario.standbyKeys()).toEqual(["a", "b", "both"]);
  });

  test("a chain that 0.7.0 began is restored step by step, and is identified by its cursors", async () => {
    const scenario = await Scenario.of({ changes: "on" }, KEYS);
    const full = await scenario.backUp(a, "0.7.0");
    await scenario.restore(full, UPDATE, "0.7.0");
    await scenario.deleteInA("a-deleted");
    await scenario.restore(await scenario.backUp(a, "current", "--since", full));
    expect(await scenario.standbyKeys()).toEqual(["a", "both"]);
    await scenario.restore(await scenario.backUp(b, "0.7.0"));
    expect(await scenario.standbyKeys()).toEqual(["a", "b", "both"]);
  });
});

test.for(["lww", "siblings", "strong"] as const)(
  "--apply-deletes deletes only the keys of the backup's own cluster (%s)",
  async (mode) => {
    const scenario = await Scenario.of({ mode }, KEYS);
    await scenario.restore(await scenario.backUp(a));
    const ofB = await scenario.backUp(b);
    const preview = await scenario.restore(ofB, [...UPDATE, "--dry-run", "-o", "jsonl"]);
    expect(JSON.parse(preview.stdout.toString())).toMatchObject({ deletes: 0 });
    const restored = await scenario.restore(ofB, [...UPDATE, "-o", "json"]);
    expect(JSON.parse(restored.stdout.toString())).toMatchObject({ deleted: 0, notDeleted: 2 });
    expect(restored.stderr).toContain("another cluster with the same id: 2;");
    await scenario.deleteInA("a-deleted");
    await scenario.restore(await scenario.backUp(a));
    expect(await scenario.standbyKeys()).toEqual(["a", "b", "both"]);
  },
);

test("the backup of a rebuilt, empty cluster deletes nothing until --ignore-identity is given", async () => {
  const scenario = await Scenario.of({}, { a: KEYS.a, b: [] });
  await scenario.restore(await scenario.backUp(a));
  const rebuilt = await scenario.backUp(b);
  expect(await scenario.restore(scenario.folder)).toMatchObject({
    exitCode: 2,
    stderr: expect.stringContaining("has backups of several clusters with the id 'test'"),
  });
  const { exitCode, stderr } = await scenario.restore(rebuilt);
  expect(exitCode).toBe(0);
  expect(stderr).toContain("restore again with --ignore-identity");
  expect(await scenario.standbyKeys()).toEqual(KEYS.a);
  expect(await scenario.restore(scenario.folder, ["--ignore-identity"])).toMatchObject({
    exitCode: 2,
  });
  await scenario.restore(scenario.folder, [...UPDATE, "--ignore-identity"]);
  expect(await scenario.standbyKeys()).toEqual([]);
});

test("two clusters that share a directory keep separate chains, and a restore must name its file", async () => {
  const scenario = await Scenario.of({ changes: "on" }, KEYS);
  const since = ["--since", scenario.folder];
  await scenario.backUp(a);
  await scenario.backUp(b, "current", ...since);
  await scenario.deleteInA("a-deleted");
  const increment = await scenario.backUp(a, "current", ...since);
  const listed = await kv(["backup", "ls", scenario.folder, "-o", "json"]);
  expect(JSON.parse(listed.stdout.toString())).toMatchObject({
    backups: [{ needs: [] }, { needs: [] }, { needs: ["1"] }],
  });
  expect((await kv(["backup", "ls", scenario.folder, "-o", "table"])).stdout.toString()).toContain(
    "CLUSTER IDENTITY",
  );
  expect(await scenario.restore(scenario.folder, [])).toMatchObject({
    exitCode: 2,
    stderr: expect.stringContaining("Name a backup file"),
  });
  await scenario.restore(increment);
  expect(await scenario.standbyKeys()).toEqual(["a", "both"]);
});

test("--existing keep does not replace a restored value with siblings that lack it", async () => {
  const scenario = await Scenario.of(
    { mode: "siblings", blindWrites: "sibling" },
    { a: ["k"], b: [] },
  );
  const { bucket } = scenario;
  await scenario.restore(await scenario.backUp(a));
  const { context } = await a.client.get("k", { bucket });
  for (const value of ["x", "y"]) await a.client.put("k", value, { bucket, context });
  const { stdout } = await scenario.restore(await scenario.backUp(a), ["--existing", "keep"]);
  expect(stdout.toString()).toContain("restored 0, kept 1");
});
