// A member's record of coordinator-only nodes. `recordRequest` returns whether it granted a
// configuration lease; `quietMs` is the time since it last granted one for an older configuration.

import { expect, test } from "vitest";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { Coordinators } from "../../../../src/node/membership/coordinators.ts";
import { LEASE_EXPIRY_MS } from "../../../../src/node/membership/config-lease.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";
import { MemoryDisk } from "../../../../src/testing/memory-storage.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const CONFIG = clusterConfigOf([parseNodeId("n1")]);
const HEARTBEAT = { from: parseNodeId("c1"), configVersion: CONFIG.version, isLeaving: false };

/** A member that has received its first heartbeat from a coordinator-only node. */
async function afterFirstHeartbeat(put: () => Promise<void>) {
  const time = new VirtualTime({ drain });
  const coordinators = await Coordinators.open(
    { requestTimeoutMaxMs: 30_000 },
    {
      clock: time.clock(),
      clusterConfig: () => CONFIG,
      put,
      storage: await new MemoryDisk().open(),
      telemetry: new RecordingTelemetry(),
    },
  );
  // The first heartbeat only starts the disk write (`put`) that records that such nodes exist.
  expect(coordinators.recordRequest(HEARTBEAT)).toBe(false);
  await drain();
  return { time, coordinators };
}

test("a member grants a coordinator-only node a lease only after recording on disk that such nodes exist", async () => {
  let sync = (): void => {};
  const { coordinators } = await afterFirstHeartbeat(() => new Promise((done) => (sync = done)));
  expect(coordinators.recordRequest(HEARTBEAT)).toBe(false);
  sync();
  await drain();
  expect(coordinators.recordRequest(HEARTBEAT)).toBe(true);
});

test("a member stops tracking a coordinator-only node whose heartbeats have ended, and leaves no timer running", async () => {
  const { time, coordinators } = await afterFirstHeartbeat(() => Promise.resolve());
  coordinators.recordRequest(HEARTBEAT);
  await time.advance(1_000);
  // c2 still uses an older configuration.
  coordinators.recordRequest({ ...HEARTBEAT, configVersion: 0, from: parseNodeId("c2") });
  // `onConfig` signals that the member has just switched to CONFIG. The lease granted to c2
  // 0 ms ago therefore counts as a lease on an older configuration.
  coordinators.onConfig();
  expect(coordinators.quietMs).toBe(0);
  await time.advance(2 * LEASE_EXPIRY_MS);
  // Infinity means that no lease on an older configuration remains.
  expect(coordinators.quietMs).toBe(Infinity);
  // `drainReports` lists the nodes that may still be running operations. c1 and c2 may have
  // started some just before their leases expired.
  expect(coordinators.drainReports).toHaveLength(2);
  // After `requestTimeoutMaxMs`, none of their operations can still be running.
  await time.advance(30_000);
  expect(coordinators.drainReports).toEqual([]);
  // No timer is pending.
  expect(await time.step()).toBe(false);
});
