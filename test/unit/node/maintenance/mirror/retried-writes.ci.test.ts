// Retried writes across a mirror. A write of a `strong` key is applied at the source, and retried at the target once that
// accepts writes. The mark of a retried `siblings` write follows it to the other site.
import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { parseActorId, parseWriteId } from "../../../../../src/core/ids.ts";
import { RECENT_MAX } from "../../../../../src/core/version/recent-writes.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { valuesAt, writeAt } from "./support.ts";
import { hash64 } from "../../../../../src/core/encoding/hash.ts";
import { withMark } from "../../../../../src/core/version/siblings/retried-writes.ts";
import { Sibling } from "../../../../../src/core/version/siblings/sibling.ts";
import { withChanges } from "../../../../../src/core/version/siblings/siblings.ts";
import type { WriteIdHash } from "../../../../../src/core/version/write-identity.ts";
import { NO_TIMESTAMP } from "../../../../../src/core/hlc.ts";
import { assert } from "../../../../../src/core/assert.ts";
import { storageKeyOf } from "../../../../support/virtual/virtual-node.ts";

const writeId = parseWriteId("retried");
const RETRY = { writeId, attempt: 2 };

/** The busy key's record no longer lists the write id when the target next pulls it. */
async function openWithMirroredWrites(): Promise<TwoSites> {
  const sites = await TwoSites.open({ nodes: 1, bucket: { mode: "strong" } });
  await sites.mirror();
  sites.network.cut(["b"]);
  for (const key of ["busy", "quiet"])
    await sites.a.run(sites.a.node(1).put(key, "old", { writeId }));
  for (let i = 0; i < RECENT_MAX; i++) await writeAt(sites, "a", { busy: "new" });
  await writeAt(sites, "a", { quiet: "new" });
  sites.network.heal();
  await sites.caughtUp("b");
  return sites;
}

async function expectNotAppliedAgain(sites: TwoSites): Promise<void> {
  const { b } = sites;
  await b.run(b.node(1).put("quiet", "old", RETRY));
  const retry = (): Promise<unknown> => b.errorOf(b.node(1).put("busy", "old", RETRY));
  expect(await retry()).toMatchObject({ outcome: "unknown" });
  expect(await valuesAt(sites, "b", "busy", "quiet")).toEqual(["new", "new"]);
  await writeAt(sites, "b", { busy: "newer" });
  expect(await retry()).toMatchObject({ outcome: "unknown" });
}

test.each([false, true])(
  "a retry is not applied again after a promotion (force: %s)",
  async (force) => {
    const sites = await openWithMirroredWrites();
    await sites.apply("b", { action: "promote", force });
    await sites.until("b", ({ writable }) => writable);
    await expectNotAppliedAgain(sites);
  },
);

test("a retry is not applied again after the mirror's removal, and a new one succeeds 66 s later", async () => {
  const sites = await openWithMirroredWrites();
  const { b } = sites;
  await b.run(b.node(1).mirrors.remove(DEFAULT_BUCKET));
  await expectNotAppliedAgain(sites);
  await sites.time.advance(66_000);
  await b.run(b.node(1).put("busy", "later", { ...RETRY, writeId: parseWriteId("later") }));
});

test("a delete at the other site also removes the duplicate of a retried siblings write, while the link is down", async () => {
  const sites = await TwoSites.open({
    nodes: 1,
    bucket: { mode: "siblings", blindWrites: "sibling" },
  });
  const [a, b, key] = [sites.a.node(1), sites.b.node(1), storageKeyOf("k")];
  await sites.mirror({ twoWay: true });
  await sites.a.run(a.put("k", "v", { writeId }));
  await sites.caughtUp("b");
  const { context } = await sites.b.run(b.get("k"));
  // Another actor has stored an attempt too, and the retry has marked the first version.
  const record = a.siblings("k");
  const [version] = record?.versions ?? [];
  assert(record !== undefined && version !== undefined, "the write is stored");
  const actor = parseActorId("d".repeat(24));
  const duplicate = {
    actor,
    discarded: NO_TIMESTAMP,
    siblings: [Sibling.of({ ...version, actor })],
  };
  const retried = withMark(record.retried, record.siblings, {
    ...version,
    idHash: hash64(writeId) as WriteIdHash,
  });
  a.kill();
  a.disk.overwrite(
    key,
    withChanges(key, record, { entries: [...record.entries, duplicate], retried }).bytes,
  );
  await sites.a.run(a.start());
  await sites.a.run(a.put("k", "other"));
  await sites.caughtUp("b");
  expect(b.siblings("k")?.siblings).toHaveLength(3);
  sites.network.cut(["a", "b"]);
  await sites.b.run(b.delete("k", { context }));
  expect(b.siblings("k")?.versions.filter(({ content }) => content)).toHaveLength(1);
  expect(await valuesAt(sites, "b", "k")).toEqual(["other"]);
});
