import { expect, test } from "vitest";
import { timestampOfMs } from "../../../../../src/core/hlc.ts";
import { ReplicaHarness } from "../../support.ts";

test.each([
  { isTrusted: true, outcome: "keeps an actor that is trusted" },
  { isTrusted: false, outcome: "replaces an actor that lost its trust during the shutdown" },
])("a restart $outcome", async ({ isTrusted }) => {
  const { disk, store, time } = await ReplicaHarness.open();
  const actor = { isTrusted: true };
  const closed = store.close(actor, { lastAssigned: timestampOfMs(1_000) });
  actor.isTrusted = isTrusted;
  await time.settled(closed);
  const next = await ReplicaHarness.open({}, disk.copy());
  expect(next.store.directory.actor === store.directory.actor).toBe(isTrusted);
});
