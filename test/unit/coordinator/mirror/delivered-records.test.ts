// The log of n3 names the key "k", and all replicas store the same record. n1 and n2 are the possible witnesses.
import { expect, test } from "vitest";
import { deliveredRecords } from "../../../../src/coordinator/mirror/delivered-records.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { NO_TIMESTAMP } from "../../../../src/core/hlc.ts";
import { parseKey, parseNodeId } from "../../../../src/core/ids.ts";
import type { LogResponse } from "../../../../src/core/messages/changes.ts";
import { partitionOfRecordKey } from "../../../../src/core/record-key.ts";
import type { KvRecord } from "../../../../src/core/version/record.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";
import { storageKeyOf } from "../../../support/virtual/virtual-node.ts";

const [N0, N1, N2, N3] = [
  parseNodeId("n0"),
  parseNodeId("n1"),
  parseNodeId("n2"),
  parseNodeId("n3"),
];
const KEY = storageKeyOf("k");
const RECORD = { bytes: utf8("new") } as KvRecord;
const EMPTY: LogResponse = {
  clock: NO_TIMESTAMP,
  clusterWatermark: NO_TIMESTAMP,
  directory: "d",
  through: 1,
  ended: true,
  counts: new Set([partitionOfRecordKey(KEY)]),
  entries: [],
};
const ENTRY = { entries: [{ number: 1, key: parseKey(utf8("k")), metadata: "unknown" }] } as const;
const MORE = { ended: false };

interface Case {
  /** The pages of n2's log; the last one repeats. Only the first is read before the record. */
  readonly pages?: readonly Partial<LogResponse>[];
  readonly record?: KvRecord;
  readonly isCopying?: boolean;
}

test.each<[string, Case, boolean]>([
  ["has no entry for it", {}, true],
  ["has no entry in four pages", { pages: [MORE, MORE, MORE, {}] }, true],
  ["has an entry in the same page", { pages: [ENTRY, {}] }, false],
  ["logged it just before the record was read", { pages: [{}, ENTRY] }, false],
  ["has an entry in a later page", { pages: [MORE, MORE, ENTRY] }, false],
  ["has an endless log", { pages: [MORE] }, false],
  ["cannot resume from the cursor", { pages: [{ through: undefined }, {}] }, false],
  ["has a log that does not count", { pages: [{ counts: new Set() }] }, false],
  ["has just got another disk", { pages: [{}, { directory: "e" }] }, false],
  ["stores another version", { record: { bytes: utf8("old") } as KvRecord }, false],
  ["is still copying the partition", { isCopying: true }, false],
])("whether a record counts as delivered if the second witness %s", async (_, each, is) => {
  const { pages = [{}], record = RECORD, isCopying = false } = each;
  let read = 0;
  const logs = (): Map<typeof N1, LogResponse> =>
    new Map([
      [N1, EMPTY],
      [N2, { ...EMPTY, ...(pages[read++] ?? pages.at(-1)) }],
      [N3, { ...EMPTY, ...ENTRY }],
    ]);
  const list = isCopying ? [N0, N1, N3, N2] : [N1, N2, N3];
  const replicas = { list, n: 3, r: 2, w: 2, extra: list.length - 3 };
  const stored = new Map(list.map((node) => [node, node === N2 ? record : RECORD]));
  const delivered = await deliveredRecords(
    {
      logs: logs(),
      records: [{ key: KEY, record: RECORD }],
      stored: new Map([[KEY, stored]]),
      readLogs: async () => logs(),
    },
    { replicasOf: () => replicas },
    new VirtualTime({ drain }).clock(),
  );
  expect(delivered.size > 0).toBe(is);
});
