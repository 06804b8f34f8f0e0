import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { timestampOfMs, type HlcTimestamp } from "../../../../src/core/hlc.ts";
import { parseKey } from "../../../../src/core/ids.ts";
import { isHistoryKey, parseRecordKey } from "../../../../src/core/record-key.ts";
import type { Version } from "../../../../src/core/version/version.ts";
import type { HistoryScope, KeyVersion, VersionsRequest } from "../../../../src/ports/history.ts";
import type { ReadResult } from "../../../../src/ports/operations.ts";
import type { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

const COMMON = { bucket: DEFAULT_BUCKET, timeoutMs: undefined, limit: 1_000, withValues: true };

/** Text that ends in `*` is a prefix. */
export function scopeOf(text: string): HistoryScope {
  return text.endsWith("*") ? { prefix: utf8(text.slice(0, -1)) } : { key: parseKey(utf8(text)) };
}

export function setHistory(
  node: VirtualNode,
  historySeconds: number | undefined,
): Promise<unknown> {
  const properties = { historySeconds };
  return node.change({ kind: "put", name: DEFAULT_BUCKET, properties, expect: "present" });
}

/** A moment between the writes so far and all later ones. */
export async function moment({ time }: VirtualCluster): Promise<HlcTimestamp> {
  await time.advance(2);
  const now = timestampOfMs(time.wallMs());
  await time.advance(2);
  return now;
}

export async function versionsOf(
  node: VirtualNode,
  scope: string,
  request: Partial<VersionsRequest> = {},
): Promise<readonly KeyVersion[]> {
  const all: KeyVersion[] = [];
  const first = { ...COMMON, scope: scopeOf(scope), since: undefined, ...request };
  for (let cursor: string | undefined; ;) {
    const page = await node.operations.history.versions({ ...first, cursor });
    all.push(...page.versions);
    if ((cursor = page.cursor) === undefined) return all;
  }
}

/** The text of each key at the moment, as {@link stateOf} gives it. */
export async function snapshotOf(
  node: VirtualNode,
  scope: string,
  at: HlcTimestamp,
  limit = COMMON.limit,
): Promise<Record<string, string>> {
  const all: Record<string, string> = {};
  const first = { ...COMMON, scope: scopeOf(scope), at, limit };
  for (let cursor: string | undefined; ;) {
    const page = await node.operations.history.snapshot({ ...first, cursor });
    for (const each of page.keys) all[utf8Text(each.key) ?? ""] = stateOf(each);
    if ((cursor = page.cursor) === undefined) return all;
  }
}

/** @returns the number of erased versions */
export async function purge(node: VirtualNode, scope: string): Promise<number> {
  let versions = 0;
  for (let cursor: string | undefined; ;) {
    const step = await node.operations.history.purge({ ...COMMON, scope: scopeOf(scope), cursor });
    versions += step.versions;
    if ((cursor = step.cursor) === undefined) return versions;
  }
}

/** A key's values, sorted and joined by `+`; empty if it has none. */
export function stateOf(
  read: Pick<ReadResult, "siblings" | "version"> & { expired?: boolean },
): string {
  const single = read.version?.content === undefined || read.expired === true ? [] : [read.version];
  return (read.siblings.length > 0 ? read.siblings : single).map(textOf).toSorted().join("+");
}

export function textOf({ content }: Version): string {
  return content === undefined ? "(deleted)" : (utf8Text(content.value) ?? "");
}

/** How many records of the history the node's disk has. */
export function historyRecords({ disk }: VirtualNode): number {
  return disk.entries().filter(([bytes]) => {
    const key = parseRecordKey(bytes);
    return key !== undefined && isHistoryKey(key);
  }).length;
}
