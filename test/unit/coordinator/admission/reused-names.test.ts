import { expect, test } from "vitest";
import { ReusedNames } from "../../../../src/coordinator/admission/reused-names.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseBucketName } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig, type ConfigChange } from "../../../../src/core/layout/config-change.ts";
import { FORMAT_RELEASE } from "../../../../src/core/releases/release.ts";
import { systemClock } from "../../../../src/node/io/system-clock.ts";

/** A node that learns of each change a millisecond after the last, unless it is told to miss some. */
function observer() {
  let now = 0;
  let config = firstClusterConfig(parsePeers("n1=h:1"));
  config = { ...config, finalisation: { release: FORMAT_RELEASE } as typeof config.finalisation };
  const names = new ReusedNames(config, { ...systemClock, now: () => now });
  const apply = (change: ConfigChange, isMissed: boolean): void => {
    config = changedConfig(config, change);
    now += 1;
    if (!isMissed) names.onConfig(config);
  };
  const create = (name: string, isMissed = false): void =>
    apply({ kind: "put", name: parseBucketName(name), properties: {}, expect: "any" }, isMissed);
  return {
    names,
    create,
    createAndRemove(name: string, { isMissed = false } = {}): void {
      create(name, isMissed);
      apply({ kind: "remove", name: parseBucketName(name) }, isMissed);
      apply({ kind: "release-names", upTo: config.removals?.last ?? 0 }, isMissed);
    },
    /** Sends a request that is delayed. @returns whether the node refuses it when it arrives */
    send(name: string): () => boolean {
      const sentAfter = now;
      return () => names.isDelayed({ bucket: parseBucketName(name), sentAfter });
    },
  };
}

test.each([1, 1_100])("a name that was never used is not refused after %i removals", (count) => {
  const node = observer();
  for (let at = 0; at < count; at++) node.createAndRemove(`old-${at}`);
  const isRefused = node.send("orders");
  node.createAndRemove("unrelated");
  node.create("orders");
  expect(isRefused()).toBe(false);
});

test.each([0, 1_100])("a reused name is refused with %i removals in between", (count) => {
  const node = observer();
  const isRefused = node.send("orders");
  node.createAndRemove("orders");
  for (let at = 0; at < count; at++) node.createAndRemove(`old-${at}`);
  node.create("orders");
  expect(isRefused()).toBe(true);
});

test("a name is refused if its earlier bucket came and went in versions that the node missed", () => {
  const node = observer();
  const isRefused = node.send("orders");
  node.createAndRemove("orders", { isMissed: true });
  node.create("unrelated");
  node.create("orders");
  expect(isRefused()).toBe(true);
});

test("the steps of one request share one wait for its client's close", () => {
  const node = observer();
  const { names } = node;
  node.createAndRemove("orders");
  node.create("orders");
  const sent = { bucket: parseBucketName("orders"), sentAfter: 0 };
  const arrival = { receivedAt: 10, showsDelay: false };
  const first = names.awaitClientClose({ ...sent, arrival });
  expect(first).toBeInstanceOf(Promise);
  expect(names.awaitClientClose({ ...sent, arrival })).toBe(first);
  expect(names.awaitClientClose({ ...sent, arrival: { ...arrival } })).not.toBe(first);
});
