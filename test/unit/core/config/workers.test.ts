import { expect, test } from "vitest";
import { autoWorkers, isWorkerId, workerId } from "../../../../src/core/config/workers.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import { ephemeralNodeId } from "../../../../src/node/wiring/coordinator-node.ts";
import {
  receivedArrival,
  SendTimes,
  sharedArrival,
} from "../../../../src/node/http/request/send-times.ts";
import { resourcesOfProcess } from "../../../../src/node/http/workers/resources.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { systemClock } from "../../../../src/node/io/system-clock.ts";
import { PassThrough } from "node:stream";

const MiB = 2 ** 20;
const GiB = 2 ** 30;
const DEFAULTS = {
  clientBytesMax: 256 * MiB,
  commitQueueBytesMax: 128 * MiB,
  storageMemoryBytes: 256 * MiB,
  recordCacheBytes: 64 * MiB,
  peerQueueBytesMax: 32 * MiB,
  peers: ["n1", "n2", "n3"],
};

test.for([
  [2, 16, 0],
  [2.9, 16, 0],
  [3, 16, 2],
  [64, 16, 4],
  [64, 1, 0],
  [64, 1.5, 2],
  [64, 2, 4],
] as const)("with %s cores and %s GiB, auto gives %s workers", ([cores, gibibytes, workers]) => {
  expect(autoWorkers({ cores, memoryBytes: gibibytes * GiB }, DEFAULTS)).toBe(workers);
});

test("auto leaves memory for each worker's queues to nine members", () => {
  const options = { ...DEFAULTS, peers: Array.from({ length: 9 }) };
  expect(autoWorkers({ cores: 64, memoryBytes: 2 * GiB }, options)).toBe(2);
});

test("auto gives workers none of the 1 GiB that was added for a larger record cache", () => {
  const options = { ...DEFAULTS, recordCacheBytes: DEFAULTS.recordCacheBytes + GiB };
  expect(autoWorkers({ cores: 64, memoryBytes: 2 * GiB }, options)).toBe(0);
  expect(autoWorkers({ cores: 64, memoryBytes: 1408 * MiB + GiB }, options)).toBe(2);
});

test("a relayed request counts as received when the worker read it", () => {
  const shared = sharedArrival({ receivedAt: 4_000, sentAfter: 0, showsDelay: false }, 9_000);
  expect(receivedArrival(shared, 20_000).receivedAt).toBeLessThanOrEqual(15_000);
});

test.for([
  ["no cgroups", {}, { cores: 8, memoryBytes: 16 * GiB }],
  [
    "a CPU affinity",
    { "/proc/self/status": "Cpus_allowed:\t4f\nCpus_allowed_list:\t0-3,6\n" },
    { cores: 5, memoryBytes: 16 * GiB },
  ],
  [
    "cgroup v2, limited in an ancestor",
    {
      "/proc/self/cgroup": "0::/a/b\n",
      "/sys/fs/cgroup/a/b/cpu.max": "max 100000\n",
      "/sys/fs/cgroup/a/b/memory.max": "max\n",
      "/sys/fs/cgroup/a/cpu.max": "250000 100000\n",
      "/sys/fs/cgroup/a/memory.max": `${GiB}\n`,
    },
    { cores: 2.5, memoryBytes: GiB },
  ],
  [
    "cgroup v1, in a container that sees its own as the root",
    {
      "/proc/self/cgroup": "4:memory:/docker/x\n3:cpuset:/\n2:cpu,cpuacct:/docker/x\n0::/\n",
      "/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "300000\n",
      "/sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
      "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
    },
    { cores: 3, memoryBytes: 16 * GiB },
  ],
] as const)("the resources of a process with %s", ([, files, expected]) => {
  const texts = new Map<string, string>(Object.entries(files));
  const machine = { cores: 8, memoryBytes: 16 * GiB };
  expect(resourcesOfProcess(machine, (file) => texts.get(file) ?? "")).toEqual(expected);
});

test("no coordinator-only node is taken for a worker, whatever its --id", () => {
  const worker = workerId(parseNodeId("n".repeat(31)), "0123abcd");
  expect(isWorkerId(worker)).toBe(true);
  expect(isWorkerId(ephemeralNodeId(parseNodeId("n1-w0123abcd"), new SeededRng("1")))).toBe(false);
});

test("a connection that has waited for a minute in a paused member is that old in the worker", () => {
  const worker = new SendTimes(systemClock);
  const fresh = new SendTimes(systemClock).share();
  worker.inherit({ ...fresh, sentAfterMs: fresh.sentAfterMs - 60_000, showsDelay: true });
  const socket = new PassThrough();
  worker.connected(socket);
  expect(worker.now() - worker.sentAfter(socket)).toBeGreaterThan(59_000);
  expect(worker.isAfterPause(worker.now())).toBe(true);
});
