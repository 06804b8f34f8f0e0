// Writes that are in flight when a planned promotion makes the source, cluster a, read-only.
import { describe, expect, test } from "vitest";
import type { KvError } from "../../../../../src/core/errors.ts";
import { decodeRequest } from "../../../../../src/core/messages/request.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { differingKeys, valuesAt } from "./support.ts";

describe.each(["lww", "siblings"] as const)("a planned promotion (%s)", (mode) => {
  /** Starts a write of a new key every `everyMs` until the source is demoting, and returns the keys by outcome. */
  async function writeThroughPromotion(sites: TwoSites, everyMs: number) {
    const keys: Record<string, string[]> = {};
    const writes: Promise<unknown>[] = [];
    await sites.apply("b", { action: "promote" });
    while (keys["not-applied"] === undefined) {
      const key = `k${writes.length}`;
      const outcome = sites.a
        .node(1 + (writes.length % 3))
        .put(key, key)
        .then(
          () => "acknowledged",
          (error: KvError) => error.outcome,
        );
      writes.push(outcome.then((name) => (keys[name] ??= []).push(key)));
      await sites.time.advance(everyMs);
    }
    await sites.a.run(Promise.all(writes));
    await sites.until("a", ({ role }) => role === "target");
    return keys;
  }

  test("leaves no write with an unknown outcome", async () => {
    const sites = await TwoSites.open({ bucket: { mode }, latencyMs: 10 });
    await sites.mirror();
    const { acknowledged = [], unknown } = await writeThroughPromotion(sites, 3);
    expect(unknown).toBeUndefined();
    expect(await valuesAt(sites, "b", ...acknowledged)).toEqual(acknowledged);
  });

  test("loses no acknowledged write that was slow to reach the replicas", async () => {
    const sites = await TwoSites.open({ bucket: { mode } });
    await sites.mirror();
    sites.a.deliveryPolicy = ({ leg, payload }) => [
      leg === "request" && decodeRequest(payload).request.kind.startsWith("timestamp") ? 400 : 1,
    ];
    const { acknowledged = [] } = await writeThroughPromotion(sites, 20);
    expect(await valuesAt(sites, "b", ...acknowledged)).toEqual(acknowledged);
    expect(await differingKeys(sites, "b")).toEqual([]);
  });
});
