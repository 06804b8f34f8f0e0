// An operation that outlives its node's configuration lease, for example in a process pause, waits for
// the renewal. It may still succeed only if it is at most one configuration version behind.

import { expect, test } from "vitest";
import {
  Admission,
  type AdmissionModules,
} from "../../../../src/coordinator/admission/admission.ts";
import { checkLease, runGuarded } from "../../../../src/coordinator/admission/config-guard.ts";
import { RunningOperations } from "../../../../src/coordinator/admission/running-operations.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../src/core/layout/cluster-config.ts";

/** An operation that started at configuration version 1, and whose lease is renewed at this version. */
function checkAfterRenewalAt(version: number): Promise<void> | undefined {
  const config = { ...firstClusterConfig(parsePeers("n1=h1:1")), version };
  const modules = {
    clusterConfig: () => config,
    resumedAtVersion: () => 0,
    awaitLease: () => Promise.resolve(),
  };
  return checkLease({ version: 1, outcome: "unknown", until: 0 }, modules);
}

test("an operation may finish after a process pause if the cluster configuration advanced by one version", async () => {
  await expect(checkAfterRenewalAt(2)).resolves.toBeUndefined();
});

test("an operation fails after a process pause if the cluster configuration advanced by two versions", async () => {
  await expect(checkAfterRenewalAt(3)).rejects.toMatchObject({
    code: "starting-or-draining",
    data: { reason: "paused", outcome: "unknown" },
  });
});

const GUARDED = { outcome: "unknown", until: 100 } as const;
const OPTIONS = {
  operationsMax: 1,
  requestTimeoutMs: 100,
  requestTimeoutMaxMs: 100,
  slowOperationMs: 100,
};

function operationOf(access: "read" | "write", needsLease = true) {
  const route = ({ version }: ClusterConfig) => ({
    mode: "lww" as const,
    needsLease,
    keys: [],
    version,
  });
  return { op: access, access, request: { bucket: DEFAULT_BUCKET }, timeoutMs: undefined, route };
}

/**
 * A node at configuration version 1 that receives a new version in each wait. It is behind up to version 2, and has
 * the lease only at version 3.
 */
function laggingNode() {
  let config = { ...firstClusterConfig(parsePeers("n1=h1:1")), version: 1 };
  const steps: string[] = [];
  const advance = async (step: string): Promise<void> => {
    steps.push(`${step} at ${config.version}`);
    await Promise.resolve();
    config = { ...config, version: config.version + 1 };
  };
  const modules = {
    clock: { now: () => 0, after: () => ({ cancel: () => {} }) },
    clusterConfig: () => config,
    running: new RunningOperations({ role: "member" }, () => config),
    telemetry: new RecordingTelemetry(),
    checkClock: () => {},
    caughtUp: () => (config.version < 2 ? advance("catch up") : undefined),
    awaitLease: () => (config.version === 3 ? undefined : advance("lease")),
    resumedAtVersion: () => 0,
  } as unknown as AdmissionModules;
  return { modules, steps, advance };
}

test("guarded work gets the configuration from after both waits", async () => {
  const { modules, steps } = laggingNode();
  await runGuarded(GUARDED, modules, async ({ version }) => steps.push(`work at ${version}`));
  expect(steps).toEqual(["catch up at 1", "lease at 2", "work at 3"]);
});

test("guarded work holds a rebalance back until it ends, even if the recheck fails", async () => {
  const { modules, advance } = laggingNode();
  const result = runGuarded(GUARDED, modules, async () => {
    await advance("work");
    expect(modules.running.oldestVersion).toBe(3);
  });
  await expect(result).rejects.toMatchObject({ data: { reason: "paused" } });
  expect(modules.running.oldestVersion).toBe(5);
});

test.each(["caughtUp", "awaitLease"])("no work starts if %s fails", async (wait) => {
  const { modules } = laggingNode();
  const failing = { ...modules, [wait]: () => Promise.reject(new Error("too late")) };
  await expect(runGuarded(GUARDED, failing, () => expect.unreachable())).rejects.toThrow(
    "too late",
  );
});

test.each([
  ["read", "not-applied"],
  ["write", "unknown"],
] as const)("a client's %s that fails the recheck has the outcome %s", async (op, outcome) => {
  const { modules, advance } = laggingNode();
  const admission = new Admission(OPTIONS, modules);
  const result = admission.run(operationOf(op), () => advance("work"));
  await expect(result).rejects.toMatchObject({ data: { reason: "paused", outcome } });
  expect(admission.inflight.count).toBe(0);
});

test("a client's operation that needs no lease neither waits for it nor is rechecked", async () => {
  const { modules, steps, advance } = laggingNode();
  await new Admission(OPTIONS, modules).run(operationOf("read", false), () => advance("work"));
  expect(steps).toEqual(["catch up at 1", "work at 2"]);
});

test("a client's operation picks its replicas again after a wait for the lease", async () => {
  const admission = new Admission(OPTIONS, laggingNode().modules);
  expect(await admission.run(operationOf("read"), async ({ version }) => version)).toBe(3);
});
