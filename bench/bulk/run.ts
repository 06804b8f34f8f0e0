import { execFileSync } from "node:child_process";
import { createReadStream, createWriteStream } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream/promises";
import { KvClient } from "../../src/client/client.ts";
import { startCluster, type Cluster } from "../../test/support/processes/cluster.ts";
import { folderPrefix } from "../../test/support/processes/leftovers.ts";
import { waitFor } from "../../test/support/processes/real-kv.ts";
import { KV_FLAGS, NODES } from "../contenders/quorate.ts";
import { KV_ENV, timedKv, type Cost } from "./timed-kv.ts";
import { seededText } from "../load/values.ts";

const BUCKET = "copied";
const VALUE_BYTES = 100;
/** One in this many keys changes before the incremental backup. */
const CHANGED_EACH = 100;

export const STEPS = ["import", "backup", "incremental", "delete", "restore", "export"] as const;
/** A build before 0.8.0 cannot delete by prefix. */
export type Round = Readonly<Record<(typeof STEPS)[number], Cost | undefined>>;

/**
 * Imports rows into a new cluster and backs them up, changes 1 % of them and takes an incremental backup, deletes them
 * by prefix, restores both backups into another new cluster, and exports the rows from there.
 *
 * @param main the build that runs as `kv` and as the nodes
 * @throws if the delete leaves a key, or the export differs from what was imported
 */
export async function runRound(main: string, rows: number): Promise<Round> {
  const folder = await mkdtemp(folderPrefix("test"));
  const file = (name: string): string => join(folder, name);
  try {
    await pipeline(lines({ rows, each: 1, version: 1 }), createWriteStream(file("rows")));
    const changes = lines({ rows, each: CHANGED_EACH, version: 2 });
    await pipeline(changes, createWriteStream(file("changes")));
    const source = await withCluster(main, async (kv, client) => {
      await client.admin.putBucket(BUCKET, { changes: "on" });
      const imported = await kv("import", file("rows"));
      const backup = await kv("backup", "create", file("full"));
      const replace = hasOption(main, "import", "--existing") ? ["--existing", "replace"] : [];
      await kv("import", file("changes"), ...replace);
      const incremental = await kv("backup", "create", file("last"), "--since", file("full"));
      const deleted = hasOption(main, "del", "--prefix")
        ? await kv("del", "-b", BUCKET, "--prefix", "key-", "--yes")
        : undefined;
      const left = deleted && (await client.countKeys({ bucket: BUCKET, timeoutMs: 30_000 }));
      if (left) throw new Error(`the delete left ${left} keys`);
      return { import: imported, backup, incremental, delete: deleted };
    });
    const target = await withCluster(main, async (kv) => ({
      restore: await kv("backup", "restore", file("last")),
      export: await kv("export", file("exported"), "--keys", file("rows")),
    }));
    await verify(file("exported"), rows);
    return { ...source, ...target };
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function hasOption(main: string, command: string, option: string): boolean {
  return execFileSync(process.execPath, [main, command, "--help"]).includes(option);
}

async function withCluster<T>(
  main: string,
  work: (kv: (...argv: readonly string[]) => Promise<Cost>, client: KvClient) => Promise<T>,
): Promise<T> {
  const options = { nodes: NODES, main: () => main, execArgv: KV_FLAGS, nodeEnv: () => KV_ENV };
  await using cluster: Cluster = await startCluster(options);
  await using client = new KvClient({ endpoints: cluster.urls });
  await waitFor("the new cluster to be final", async () => {
    const { upgrade } = await client.admin.cluster(cluster.urls[0] ?? "");
    return upgrade?.final ?? undefined;
  });
  return await work((...argv) => timedKv(main, cluster, argv), client);
}

function* lines(of: { rows: number; each: number; version: number }): Generator<string> {
  for (let at = 0; at < of.rows; at += of.each) yield `${rowText(at, of.version)}\n`;
}

function rowText(at: number, version: number): string {
  const value = seededText(`${at} ${version}`, VALUE_BYTES);
  return JSON.stringify({ bucket: BUCKET, key: `key-${at}`, value });
}

async function verify(exported: string, rows: number): Promise<void> {
  let at = 0;
  for await (const line of createInterface({ input: createReadStream(exported) })) {
    const expected = rowText(at, at % CHANGED_EACH === 0 ? 2 : 1);
    // Earlier builds do not write that a value has no expiry.
    if (line.replace(/,"ttl":null\}$/, "}") !== expected)
      throw new Error(`restored ${line}, expected ${expected}`);
    at += 1;
  }
  if (at !== rows) throw new Error(`restored ${at} rows, expected ${rows}`);
}
