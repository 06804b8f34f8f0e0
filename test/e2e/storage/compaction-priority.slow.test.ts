import { randomBytes } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { getPriority } from "node:os";
import { expect, test } from "vitest";
import { NICENESS } from "../../../src/node/io/level/compaction-priority.ts";
import { startCluster } from "../../support/processes/cluster.ts";

test.runIf(existsSync("/proc/self/io") && getPriority() + NICENESS < 20)(
  "after its first flush, a node runs exactly one thread at a lower priority",
  async () => {
    // This gives write buffers of 4 MiB.
    const nodeOptions = { diskFreeBytesMin: String(2 ** 20) };
    await using cluster = await startCluster({ nodes: 1, nodeOptions });
    const { pid, url } = cluster.node("n1");
    const lowered = (): readonly number[] =>
      readdirSync(`/proc/${pid}/task`)
        .map((thread) => getPriority(Number(thread)) - getPriority())
        .filter((niceness) => niceness !== 0);
    for (let key = 0; key < 12; key++) {
      const body = randomBytes(500_000);
      const response = await fetch(`${url}/v1/kv/default/k${key}`, { method: "PUT", body });
      expect(response.status).toBe(204);
    }
    await expect.poll(lowered, { timeout: 30_000 }).toEqual([NICENESS]);
  },
);
