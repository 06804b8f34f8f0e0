// An application keeps running while an operator fails over a whole site: 20 buckets, two sites 80 ms apart.
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import type { MirrorStatus } from "../../../src/core/mirror/status.ts";
import { kv } from "../../support/processes/shell.ts";
import { startSites, type Site, type Sites } from "../../support/processes/sites.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { Application, BUCKET_MODES, LOG_BUCKETS, POLL, type Acknowledged } from "./workload.ts";
import { contentsOf, expectNoBugs } from "./support.ts";

const PAUSE_MS_MAX = 10_000;

test("a planned failover and failback lose no write, lock or change, and pause writes for under 10 s", async () => {
  await using sites = await startSites();
  const { a, b } = sites;
  await mirrorAll(sites);
  await using app = new Application(sites);
  await app.start();

  for (const [name, site] of [
    ["failover", b],
    ["failback", a],
  ] as const) {
    app.pauseMs = 0;
    await site.kv("mirror", "promote", "--all");
    await app.progress();
    console.log(`planned ${name}: writes paused for ${app.pauseMs} ms`);
    expect.soft(app.pauseMs).toBeLessThan(PAUSE_MS_MAX);
    expect(await missingAt(site, app.appended)).toEqual([]);
  }

  await app.stopWriting();
  const { problems, unknown, lost, staleReads, resets, leaders, instances } = app;
  expect({ problems, unknown, lost, staleReads, resets, leaders, instances }).toEqual({
    problems: [],
    unknown: [],
    lost: [],
    staleReads: [],
    resets: 0,
    leaders: ["one"],
    instances: ["api-1"],
  });
  expect(await countAt(a)).toBe(app.increments.length);
  await expectConverged(sites, app);
});

test("after a forced failover the application continues, and three commands fail back with the lost writes", async () => {
  await using sites = await startSites();
  const { a, b, relay } = sites;
  await mirrorAll(sites);
  await using app = new Application(sites);
  await app.start();

  // The link fails first, so that there are writes to lose.
  relay.cut();
  await app.progress();
  await Promise.all(Object.values(a.cluster.nodes).map((node) => node.kill()));
  const killedMs = Date.now();
  await b.kv("mirror", "promote", "--all", "--force", "--yes");
  const statuses: readonly MirrorStatus[] = await Promise.all(
    [...BUCKET_MODES.keys()].map((bucket) => b.status(bucket)),
  );
  const recoveryPointMs = Math.min(...statuses.map(({ completeUpToMs }) => completeUpToMs ?? 0));
  const mayBeLost = (atMs: number): boolean => atMs >= recoveryPointMs && atMs <= killedMs;
  await app.progress();
  console.log(`forced failover: writes paused for ${app.pauseMs} ms`);
  const missing = await missingAt(b, app.appended);
  expect(missing.length).toBeGreaterThan(0);
  expect(missing.filter(({ atMs }) => !mayBeLost(atMs))).toEqual([]);

  await a.cluster.recoverNodes();
  relay.restore();
  for (const bucket of BUCKET_MODES.keys())
    await a.until(bucket, ({ state }) => state === "diverged");
  const file = join(temporaryFolder(), "saved.jsonl");
  await a.kv("mirror", "reseed", "--all", "--save", file, "--yes", "--wait");
  const imported = await kv(["import", "-", "--existing", "replace"], {
    env: b.env,
    stdin: await unreplicatedRows(file),
  });
  expect(imported).toMatchObject({ exitCode: 0 });
  await a.kv("mirror", "promote", "--all");
  await app.progress();

  await app.stopWriting();
  expect(app.problems).toEqual([]);
  expect(app.staleReads.filter((atMs) => !mayBeLost(atMs))).toEqual([]);
  expect(app.resets).toBe(1);
  await expect
    .poll(() => [app.leaders.at(-1), app.instances.at(-1)], POLL)
    .toEqual(["one", "api-1"]);
  const count = await countAt(a);
  const unknown = app.unknown.filter((line) => line.startsWith("increment"));
  expect(count).toBeGreaterThanOrEqual(app.increments.filter((atMs) => !mayBeLost(atMs)).length);
  expect(count).toBeLessThanOrEqual(app.increments.length + unknown.length);
  await expectConverged(sites, app);
}, 600_000);

async function mirrorAll(sites: Sites): Promise<void> {
  for (const [name, mode] of BUCKET_MODES)
    await sites.a.client.admin.putBucket(name, { mode, blindWrites: "overwrite" });
  await sites.addMirror("--all");
  await Promise.all([...BUCKET_MODES.keys()].map((bucket) => sites.b.caughtUp(bucket)));
}

async function missingAt(
  site: Site,
  writes: readonly Acknowledged[],
): Promise<readonly Acknowledged[]> {
  const before = [...writes];
  const contents = new Map<string, Readonly<Record<string, readonly string[]>>>();
  for (const bucket of LOG_BUCKETS) contents.set(bucket, await contentsOf(site, bucket));
  return before.filter(({ bucket, key }) => contents.get(bucket)?.[key]?.join() !== key);
}

async function countAt({ client }: Site): Promise<number> {
  return Number((await client.get("count", { bucket: "counters" })).text());
}

/** What the manual's `jq` command selects. */
async function unreplicatedRows(file: string): Promise<string> {
  const lines = (await readFile(file, "utf8")).trimEnd().split("\n");
  const saved = lines.map((line) => JSON.parse(line) as { kind: string; row: object });
  return saved
    .flatMap(({ kind, row }) => (kind === "unreplicated" ? `${JSON.stringify(row)}\n` : []))
    .join("");
}

/** Site a is the source again, and both sites and the subscriber have everything. */
async function expectConverged({ a, b }: Sites, app: Application): Promise<void> {
  expect(await missingAt(a, app.appended)).toEqual([]);
  await expect
    .poll(() => Object.fromEntries(app.copy), POLL)
    .toEqual(await contentsOf(a, "default"));
  await b.kv("mirror", "verify", "--all");
  expectNoBugs(a, b);
}
