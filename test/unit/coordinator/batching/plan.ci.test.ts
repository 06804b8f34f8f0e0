// The planner splits a batch into groups, whose keys share one message per replica. A put that is
// in no group runs individually.
import { expect, test } from "vitest";
import { Planner } from "../../../../src/coordinator/batching/plan.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import {
  GROUP_BYTES_MAX,
  GROUPED_VALUE_BYTES_MAX,
} from "../../../../src/core/limits/batch-limits.ts";
import { put } from "./support.ts";

const CONFIG = firstClusterConfig(parsePeers("n1=h:1"));

/** The bytes in each group, for a batch of puts with these value sizes. */
function groupSizes(valueSizes: readonly number[]): readonly number[] {
  const items = valueSizes.map((bytes, at) => ({ at, item: put(`k${at}`, new Uint8Array(bytes)) }));
  return new Planner().plan(items, CONFIG).writes.map(({ valueBytes }) => valueBytes);
}

test("the batch planner groups a put with others only if its value is within the size limit", () => {
  expect(groupSizes([GROUPED_VALUE_BYTES_MAX])).toEqual([GROUPED_VALUE_BYTES_MAX]);
  expect(groupSizes([GROUPED_VALUE_BYTES_MAX + 1])).toEqual([]);
});

test("the batch planner fills a group of puts exactly to its byte limit, then starts a new group", () => {
  const fullGroup = Array.from({ length: 32 }, () => GROUP_BYTES_MAX / 32);
  expect(groupSizes([...fullGroup, 1])).toEqual([GROUP_BYTES_MAX, 1]);
});
