import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { KvClient } from "../../src/client/client.ts";
import { startCluster } from "../../test/support/processes/cluster.ts";
import { folderPrefix } from "../../test/support/processes/leftovers.ts";
import { kv, waitFor } from "../../test/support/processes/real-kv.ts";

const BUCKET = "copied";
const VALUE_BYTES = 100;
/** One in this many keys changes before an incremental backup. */
const CHANGED_EACH = 100;

interface Round {
  readonly wholeMs: number;
  readonly incrementMs: number;
}

/**
 * Fills three nodes, then takes a full and an incremental backup in each round, with `kv` in a
 * child process.
 */
export async function timeBackups({
  keys,
  rounds,
}: {
  readonly keys: number;
  readonly rounds: number;
}): Promise<readonly Round[]> {
  await using cluster = await startCluster({ nodes: 3 });
  const env = { KV_ENDPOINTS: cluster.urls.join() };
  const folder = await mkdtemp(folderPrefix("test"));
  const run = async (argv: readonly string[], stdin = ""): Promise<number> => {
    const begun = performance.now();
    const { exitCode, stderr } = await kv(argv, { env, stdin });
    if (exitCode !== 0) throw new Error(`kv ${argv.join(" ")}: ${stderr}`);
    return performance.now() - begun;
  };
  try {
    await createBucket(cluster.urls);
    await run(["import", "-"], rowsOf({ keys, each: 1, round: 0 }));
    const taken: Round[] = [];
    for (let round = 1; round <= rounds; round += 1) {
      const [whole, increment] = [join(folder, `${round}`), join(folder, `${round}-since`)];
      const wholeMs = await run(["backup", "create", whole]);
      await run(["import", "-"], rowsOf({ keys, each: CHANGED_EACH, round }));
      const incrementMs = await run(["backup", "create", increment, "--since", whole]);
      taken.push({ wholeMs, incrementMs });
    }
    return taken;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function createBucket(urls: readonly string[]): Promise<void> {
  await using client = new KvClient({ endpoints: urls });
  await waitFor("the new cluster to be final", async () => {
    const { upgrade } = await client.cluster(urls[0] ?? "");
    return upgrade?.final ?? undefined;
  });
  await client.putBucket(BUCKET, { changes: "on" });
}

/** Rows for an import, with values that differ in each round. */
function rowsOf({
  keys,
  each,
  round,
}: {
  readonly keys: number;
  readonly each: number;
  readonly round: number;
}): string {
  const rows: string[] = [];
  for (let at = 0; at < keys; at += each) {
    const value = `${at} ${round} `.padEnd(VALUE_BYTES, "x");
    rows.push(JSON.stringify({ bucket: BUCKET, key: `key-${at}`, value }));
  }
  return rows.join("\n");
}
