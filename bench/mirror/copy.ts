import { join } from "node:path";
import { kvMain } from "../../test/support/build-of.ts";
import { Site, startSites, type Sites } from "../../test/support/processes/sites.ts";
import { timedKv } from "../bulk/timed-kv.ts";
import { putWithRetries } from "../load/loops.ts";
import { anonymousBytesOf, residentBytesOf } from "../processes.ts";
import {
  BATCHED_CALLS,
  batchedSession,
  cpuMeter,
  MIRRORED,
  pidsOf,
  SITE,
  type Settings,
} from "./setup.ts";

const SAMPLE_MS = 250;
const COLUMNS = 11;

/** Compares a first copy with a restore of the same keys, each into a new cluster. @returns whether the target is met */
export async function measureCopy({ keys, mode, valueBytes }: Settings): Promise<boolean> {
  await using sites = await startSites(SITE);
  const { a, b } = sites;
  // A mirror turns the change feed on, so the restored bucket gets one too.
  await a.client.admin.putBucket(MIRRORED, { mode, blindWrites: "overwrite", changes: "on" });
  const session = batchedSession(a, MIRRORED, valueBytes);
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < keys) await putWithRetries(session, `key-${next++}`);
  };
  await Promise.all(Array.from({ length: BATCHED_CALLS }, writer));
  const backup = join(a.cluster.folder, "backup");
  const created = await timedKv(kvMain(undefined), a.cluster, ["backup", "create", backup]);
  console.log(`  backup of ${keys} keys: ${created.seconds.toFixed(1)} s`);

  const copySeconds = await measure("first copy", { source: a, target: b }, () => copy(sites));
  await checkCount(b, keys);
  for (const { cluster } of [a, b])
    await Promise.all(Object.values(cluster.nodes).map((node) => node.stop()));

  await using target = await Site.start(SITE);
  const restoreSeconds = await measure("restore", { target }, async () => {
    const cost = await timedKv(kvMain(undefined), target.cluster, ["backup", "restore", backup]);
    return `CPU time of kv ${cost.kvCpuSeconds.toFixed(1)} s`;
  });
  await checkCount(target, keys);
  console.log(`  first copy / restore: ${(copySeconds / restoreSeconds).toFixed(2)} (limit 1)`);
  return copySeconds <= restoreSeconds;
}

async function copy(sites: Sites): Promise<string> {
  const begun = performance.now();
  await sites.addMirror(MIRRORED);
  let status = await sites.b.until(MIRRORED, ({ state }) => ["copying", "active"].includes(state));
  const setUpSeconds = (performance.now() - begun) / 1_000;
  // A copy of any size may finish, as long as it makes progress.
  while (status.state !== "active") {
    const goal = status.receivedRecords + 1_000;
    status = await sites.b.until(
      MIRRORED,
      (it) => it.state === "active" || it.receivedRecords > goal,
    );
  }
  return `${setUpSeconds.toFixed(1)} s of it set-up, ${status.receivedRecords} records received`;
}

/**
 * Prints the duration, each site's CPU time, and the memory of its largest node at every tenth of the duration.
 *
 * @param work returns a remark to print
 * @returns the duration in seconds
 */
async function measure(
  title: string,
  sites: Readonly<Record<string, Site>>,
  work: () => Promise<string>,
): Promise<number> {
  const meters = Object.entries(sites).map(([name, site]) => ({
    name,
    pids: pidsOf(site),
    cpu: cpuMeter(site),
    resident: [] as number[],
    anonymous: [] as number[],
  }));
  const sample = (): void => {
    for (const { pids, resident, anonymous } of meters) {
      resident.push(Math.max(...pids.map(residentBytesOf)));
      anonymous.push(Math.max(...pids.map(anonymousBytesOf)));
    }
  };
  sample();
  const timer = setInterval(sample, SAMPLE_MS);
  const begun = performance.now();
  const remark = await work().finally(() => clearInterval(timer));
  const seconds = (performance.now() - begun) / 1_000;
  console.log(`  ${title}: ${seconds.toFixed(1)} s (${remark})`);
  for (const { name, cpu, resident, anonymous } of meters) {
    console.log(`    ${name}: CPU time ${cpu()}
      RSS, MiB      ${series(resident)}
      anonymous, MiB${series(anonymous)}`);
  }
  return seconds;
}

function series(bytes: readonly number[]): string {
  const columns = Array.from({ length: COLUMNS }, (_, at) =>
    mebibytes(bytes[Math.round((at * (bytes.length - 1)) / (COLUMNS - 1))] ?? 0),
  );
  return `${columns.join("")}, peak${mebibytes(Math.max(...bytes))}`;
}

function mebibytes(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(0).padStart(5);
}

async function checkCount({ client }: Site, keys: number): Promise<void> {
  const count = await client.countKeys({ bucket: MIRRORED });
  if (count !== keys) throw new Error(`the target has ${count} keys, expected ${keys}`);
}
