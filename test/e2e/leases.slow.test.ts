// Leases are measured on monotonic clocks. libfaketime moves the nodes' wall clocks by the offset in a file.
import { mkdtemp, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { needs } from "../support/needs.ts";
import { startCluster } from "../support/processes/cluster.ts";
import { folderPrefix } from "../support/processes/leftovers.ts";
import { kv } from "../support/processes/shell.ts";
import { faketime } from "../support/processes/faketime.ts";

const LEASE_MS = 5_000;
/** Far below the hour that the wall clock would allow, and far above any delay on a busy machine. */
const TIMEOUT_MS = 60_000;

test.skipIf(!needs("faketime"))(
  "a 5 s lock still lasts 5 s when all clocks jump back or forward by an hour",
  async ({ annotate }) => {
    const folder = await mkdtemp(folderPrefix("test"));
    onTestFinished(() => rm(folder, { recursive: true, force: true }));
    const file = join(folder, "offset");
    const setClocks = async (offset: string): Promise<void> => {
      await writeFile(`${file}.new`, offset);
      await rename(`${file}.new`, file);
    };
    await setClocks("+1h");
    await using cluster = await startCluster({
      nodes: 3,
      // libfaketime reads the file only if the variable is not set.
      wrap: () => faketime("-m", "-f", "+0", "env", "-u", "FAKETIME"),
      nodeEnv: () => ({
        FAKETIME_TIMESTAMP_FILE: file,
        FAKETIME_CACHE_DURATION: "1",
        FAKETIME_DONT_FAKE_MONOTONIC: "1",
      }),
    });
    const { url } = cluster.node("n1");
    expect((await kv(["bucket", "create", "locks", "--mode", "strong", "-e", url])).exitCode).toBe(
      0,
    );
    // A new cluster enables its release's features shortly after its start. Wait until a TTL update (a "touch") of a
    // missing key gets 404 instead of being refused.
    const touchStatus = async () =>
      (await fetch(`${url}/v1/kv/locks/none?ttl=1`, { method: "PATCH" })).status;
    await expect.poll(touchStatus, { timeout: TIMEOUT_MS }).toBe(404);

    for (const [name, hoursBefore, hoursAfter] of [
      ["back", 1, 0],
      ["forward", 0, 1],
    ] as const) {
      const first = await acquire(url, name);
      await setClocks(`+${hoursAfter}h`);
      // Nobody releases the lock, so this waits for the first lease to expire.
      const second = await acquire(cluster.node("n2").url, name);
      const heldMs = second.grantedAt - first.sentAt;
      await annotate(
        `clocks set ${name}: the lock was granted again after ${Math.round(heldMs)} ms`,
      );
      expect([first.hoursAhead, second.hoursAhead]).toEqual([hoursBefore, hoursAfter]);
      expect(heldMs).toBeGreaterThanOrEqual(LEASE_MS);
    }
  },
);

/** Polls until the lock is granted. `hoursAhead` is the error of the clock that computed its expiry. */
async function acquire(url: string, name: string) {
  const until = performance.now() + TIMEOUT_MS;
  for (let sentAt = performance.now(); sentAt < until; sentAt = performance.now()) {
    const response = await fetch(`${url}/v1/kv/locks/${name}?lease&ttl=${LEASE_MS / 1_000}`, {
      method: "PUT",
      headers: { "If-None-Match": "*" },
      body: "held",
    });
    await response.arrayBuffer();
    if (response.ok) {
      const aheadMs = Date.parse(response.headers.get("KV-Expires-At") ?? "") - Date.now();
      return {
        sentAt,
        grantedAt: performance.now(),
        hoursAhead: Math.abs(Math.round(aheadMs / 3_600_000)),
      };
    }
    await sleep(50);
  }
  throw new Error(`the lock '${name}' was not granted within ${TIMEOUT_MS} ms`);
}
