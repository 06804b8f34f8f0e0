// A node's actor id is its entry in version vectors. If the node may have lost a version that it
// wrote, the id is no longer trusted and must be replaced before the next write.

import { describe, expect, test } from "vitest";
import { ActorTrust } from "../../../../../src/coordinator/sequencer/siblings/actor-trust.ts";

// `lose()` reports possible data loss. `restored()` resolves once the id is trusted, and replaces it
// through the constructor's callback if necessary.
describe("a node's id in version vectors (ActorTrust)", () => {
  test("is replaced only after possible data loss, and only once for concurrent callers", async () => {
    let renewals = 0;
    const trust = new ActorTrust(async () => {
      renewals += 1;
    });
    await trust.ensureTrusted();
    expect([trust.isTrusted, renewals]).toEqual([true, 0]);
    trust.noteLostVersion();
    expect(trust.isTrusted).toBe(false);
    await Promise.all([trust.ensureTrusted(), trust.ensureTrusted()]);
    expect([trust.isTrusted, renewals]).toEqual([true, 1]);
  });

  test("is replaced again if more data may have been lost during the replacement", async () => {
    let renewals = 0;
    const trust = new ActorTrust(async () => {
      renewals += 1;
      if (renewals === 1) trust.noteLostVersion();
    });
    trust.noteLostVersion();
    await trust.ensureTrusted();
    expect(renewals).toBe(2);
  });

  test("stays untrusted if its replacement cannot be stored", async () => {
    const trust = new ActorTrust(() => Promise.reject(new Error("the disk is full")));
    trust.noteLostVersion();
    await expect(trust.ensureTrusted()).rejects.toThrow("the disk is full");
    expect(trust.isTrusted).toBe(false);
  });
});
