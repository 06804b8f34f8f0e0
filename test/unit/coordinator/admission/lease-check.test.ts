// An operation that outlives its node's configuration lease, for example in a process pause, waits for
// the renewal. It may still succeed only if it is at most one configuration version behind.
// The configuration lease is a majority's confirmation that a node's cluster configuration is
// current.

import { expect, test } from "vitest";
import { checkLease } from "../../../../src/coordinator/admission/admission.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";

/** An operation that started at configuration version 1, and whose lease is renewed at this version. */
function checkAfterRenewalAt(version: number): Promise<void> | undefined {
  const config = { ...firstClusterConfig(parsePeers("n1=h1:1")), version };
  const modules = { clusterConfig: () => config, awaitLease: () => Promise.resolve() };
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
