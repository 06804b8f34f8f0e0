// 64 clients read and write while n3 fails. "Unaffected" means no error, no consistency violation, few slow requests
// and at least half the throughput: see `expectLimitedClientImpact`.
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startCluster, type Cluster } from "../support/processes/cluster.ts";
import type { ClusterNode } from "../support/processes/cluster-node.ts";
import { needsFsyncFaults, slowFsync } from "./nemesis/fsync.ts";
import { expectLimitedClientImpact, runFault } from "./workload/fault-run.ts";

/** If writes waited for n3, this would limit the clients to about 400 operations a second. */
const SLOW_FSYNC_MS = 200;
/**
 * This fault begins with a restart. Until its code is compiled, some seconds later, n3 takes CPU from
 * the clients and the other nodes, and throughput must be measured after that.
 */
const SLOW_DISK_MS = 15_000;
const STUTTER_MS = 5_000;
const STOPPED_MS = 300;
const RUNNING_MS = 100;

let cluster: Cluster;
let n3: ClusterNode;
let healthyUrls: readonly string[];

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3 });
  n3 = cluster.node("n3");
  healthyUrls = cluster.urls.filter((url) => url !== n3.url);
});

afterAll(() => cluster?.stop());

describe("clients of the two healthy nodes (N=3 R=W=2)", () => {
  test("are unaffected while n3 is killed and started again 5 s later", async () => {
    const fault = {
      ms: 5_000,
      begin: () => n3.kill(),
      end: () => n3.restart(),
    };
    expectLimitedClientImpact(await runFault(fault, healthyUrls));
  });

  test("are unaffected while n3 is paused for 20 s and resumed", async () => {
    const fault = {
      ms: 20_000,
      begin: () => n3.pause(),
      end: () => n3.resume(),
    };
    expectLimitedClientImpact(await runFault(fault, healthyUrls));
  });

  test(`are unaffected while n3 runs for only ${RUNNING_MS} of every ${RUNNING_MS + STOPPED_MS} ms`, async () => {
    let stuttering: Promise<void> | undefined;
    const fault = {
      ms: STUTTER_MS,
      begin: () => {
        stuttering = stutter(n3);
      },
      end: () => stuttering,
    };
    expectLimitedClientImpact(await runFault(fault, healthyUrls));
  });

  test.skipIf(!needsFsyncFaults())(
    `are unaffected while each fsync of n3 takes ${SLOW_FSYNC_MS} ms longer`,
    async () => {
      const fault = {
        ms: SLOW_DISK_MS,
        begin: () => n3.restart({ wrap: slowFsync({ delayMs: SLOW_FSYNC_MS }) }),
        end: () => n3.restart(),
      };
      expectLimitedClientImpact(await runFault(fault, healthyUrls));
    },
  );
});

describe("64 clients on all nodes", () => {
  test("get no wrong results while n3 is killed and restarted, and no errors except n3's connection and startup errors", async () => {
    const fault = {
      ms: 3_000,
      begin: () => n3.kill(),
      end: () => n3.restart(),
    };
    const { failed, violations, slow } = await runFault(fault, cluster.urls);
    const allowed = ["unreachable", "write-unknown", "starting-or-draining"];
    const unexpected = failed.filter(
      ({ node, error = "" }) => node !== n3.url || !allowed.includes(error),
    );
    expect(unexpected).toEqual([]);
    expect(violations).toEqual([]);
    expect(slow).toEqual([]);
  });
});

async function stutter(node: ClusterNode): Promise<void> {
  for (let ms = 0; ms < STUTTER_MS; ms += STOPPED_MS + RUNNING_MS) {
    node.pause();
    await sleep(STOPPED_MS);
    node.resume();
    await sleep(RUNNING_MS);
  }
}
