import { afterAll, beforeAll } from "vitest";
import { KvClient, type BucketSettings } from "../../../src/client/client.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";

/** Long enough for a busy machine. */
const TIMEOUT_MS = 60_000;

interface Running {
  readonly processes: Cluster;
  readonly client: KvClient;
}

/** Three real nodes with these buckets, for all tests of a file. The result is filled in before the first test. */
export function useCluster(buckets: Readonly<Record<string, BucketSettings>> = {}): Running {
  const running = {} as Running;
  beforeAll(async () => {
    const processes = await startCluster({ nodes: 3 });
    const client = new KvClient({ endpoints: processes.urls, timeoutMs: TIMEOUT_MS });
    Object.assign(running, { processes, client });
    for (const [name, properties] of Object.entries(buckets))
      await client.admin.putBucket(name, properties);
  });
  afterAll(async () => {
    await running.client.close();
    await running.processes.stop();
  });
  return running;
}
