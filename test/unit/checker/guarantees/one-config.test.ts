// The checker that all nodes agree on one sequence of cluster configurations. Its input is what nodes held over time
// (`seen`), the changes that clients requested (`requests`), and each member's final configuration (`last`).
// The verdict "true" is a pass, "false" a violation, and "unknown" undecided.
import { describe, expect, test } from "vitest";
import { checkAll } from "../../../../src/checker/check-all.ts";
import type {
  RequestedChange,
  ConfigHistory,
  SeenConfig,
} from "../../../../src/checker/config-history.ts";
import { oneConfig } from "../../../../src/checker/guarantees/one-config.ts";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import type { BucketProperties } from "../../../../src/core/buckets/bucket.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import type { BucketChange } from "../../../../src/core/layout/bucket-change.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";

const FIRST = clusterConfigOf(["a", "b", "c"].map(parseNodeId));

function put(properties: Partial<BucketProperties>): BucketChange {
  return { kind: "put", name: DEFAULT_BUCKET, properties, expect: "present" };
}

function seen(node: string, at: number, clusterConfig: ClusterConfig): SeenConfig {
  return { node, at, clusterConfig };
}

function acked(call: number, change: BucketChange, clusterConfig: ClusterConfig): RequestedChange {
  return { change, call, outcome: "ok", clusterConfig };
}

function verdict(documents: Partial<ConfigHistory>): string {
  const history = { seen: [], requests: [], last: [], ...documents };
  const [finding] = checkAll({ operations: [], replicas: [], documents: history }, [oneConfig]);
  return finding?.verdict ?? "none";
}

describe("the cluster configuration checker", () => {
  const [raiseR, setTtl] = [put({ r: 3 }), put({ ttlSeconds: 7 })];
  const second = changedConfig(FIRST, raiseR);
  const third = changedConfig(second, setTtl);

  test("accepts sequential changes only if every member ends with the last one", () => {
    const requests = [acked(10, raiseR, second), acked(30, setTtl, third)];
    const all = [seen("a", 0, FIRST), seen("a", 11, second), seen("b", 12, second)];
    const last = ["a", "b"].map((node) => seen(node, 31, third));
    expect(verdict({ seen: [...all, ...last], requests, last })).toBe("true");
    // Member b missed the last change.
    expect(
      verdict({ seen: all, requests, last: [seen("a", 31, third), seen("b", 12, second)] }),
    ).toBe("false");
    // No member has the last change, although it was acknowledged.
    expect(verdict({ seen: all, requests, last: [seen("a", 12, second)] })).toBe("false");
  });

  test("reports two different configurations with the same version", () => {
    const other = changedConfig(FIRST, setTtl);
    const requests = [raiseR, setTtl].map((change): RequestedChange => ({
      change,
      call: 1,
      outcome: "unknown",
      clusterConfig: undefined,
    }));
    expect(verdict({ seen: [seen("a", 2, second), seen("b", 9, second)], requests })).toBe("true");
    expect(verdict({ seen: [seen("a", 2, second), seen("b", 9, other)], requests })).toBe("false");
    expect(verdict({ seen: [seen("a", 2, second)], requests: [acked(1, setTtl, other)] })).toBe(
      "false",
    );
  });

  test("reports a response that lacks the change that it acknowledges", () => {
    expect(verdict({ requests: [acked(1, raiseR, FIRST)] })).toBe("false");
  });

  test("reports a version that reverts a change, unless a client requested the revert", () => {
    const made = { ...changedConfig(FIRST, setTtl), version: 3 };
    const all = [seen("a", 0, FIRST), seen("a", 11, second), seen("a", 31, made)];
    const requests = [acked(10, raiseR, second), acked(30, setTtl, made)];
    expect(verdict({ seen: all, requests })).toBe("false");
    // Reverting to R=2 is legal only if an earlier request for it may have been applied.
    const back: RequestedChange = { ...acked(20, put({ r: 2 }), FIRST), clusterConfig: undefined };
    const both = { ...changedConfig(second, put({ r: 2 })), version: 3 };
    const steps = [seen("a", 11, second), seen("a", 31, both)];
    const inDoubt = { ...back, outcome: "unknown" } as const;
    expect(verdict({ seen: steps, requests: [inDoubt] })).toBe("true");
    expect(verdict({ seen: steps, requests: [{ ...inDoubt, outcome: "not-applied" }] })).toBe(
      "false",
    );
    expect(verdict({ seen: steps, requests: [{ ...inDoubt, call: 32 }] })).toBe("false");
  });
});
