import { expect, test } from "vitest";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { Worker } from "../../../../src/node/background/worker.ts";
import { pageCost, transferPacer } from "../../../../src/node/cluster/resync/transfer-pace.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const CONFIG = firstClusterConfig(parsePeers("n1=h:1"));

// The rate limit allows a burst of 50 ms, so 400,000 bytes need a pause of 400 - 100 - 50 ms. With
// busy clients, the pause is twice the page's duration, scaled down below 16 KiB, and at most 1 s.
test.each([
  { clients: "idle", bytes: 16_384, tookMs: 100, pauseMs: 0 },
  { clients: "idle", bytes: 400_000, tookMs: 100, pauseMs: 250 },
  { clients: "busy", bytes: 16_384, tookMs: 100, pauseMs: 200 },
  { clients: "busy", bytes: 4_096, tookMs: 100, pauseMs: 50 },
  { clients: "busy", bytes: 16_384, tookMs: 900, pauseMs: 1_000 },
  // A cleanup takes a tenth of the time.
  { clients: "busy", bytes: 16_384, tookMs: 100, pauseMs: 900, canWait: true },
  { clients: "idle", bytes: 16_384, tookMs: 100, pauseMs: 0, canWait: true },
])(
  "a transfer limited to 1 MB/s pauses $pauseMs ms after a page of $bytes bytes that took $tookMs ms (clients: $clients)",
  async ({ clients, bytes, tookMs, pauseMs, canWait = false }) => {
    const time = new VirtualTime({ drain });
    const clock = time.clock();
    const pacer = transferPacer(
      new Worker({ clock }, { name: undefined, run: async () => {} }),
      { resyncBytesPerSecond: 1_000_000, canWait },
      { clientLoad: { checkBusy: () => clients === "busy" }, clock, clusterConfig: () => CONFIG },
    );
    const transferPage = async (): Promise<number> => {
      const startedAt = clock.now();
      await sleep(clock, tookMs);
      return startedAt;
    };
    const nextStart = (): Promise<number> =>
      time.settled(pacer.step(transferPage, () => pageCost(bytes)));
    const [first, second] = [await nextStart(), await nextStart()];
    expect(second - first).toBe(tookMs + pauseMs);
  },
);
