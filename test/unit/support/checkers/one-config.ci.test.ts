// The checker that all nodes agree on one sequence of cluster configurations. Its input is what nodes held over time
// (`seen`), the changes that clients requested (`requests`), and each member's final configuration (`last`).
// The verdict "true" is a pass, "false" a violation, and "unknown" undecided.
import { describe, expect, test } from "vitest";
import { checkAll } from "../../../../src/test-bench/checker/check-all.ts";
import type {
  RequestedChange,
  ConfigHistory,
  SeenConfig,
} from "../../../../src/test-bench/checker/config-history.ts";
import { oneConfig } from "../../../support/checkers/one-config.ts";
import { DEFAULT_BUCKET, type BucketProperties } from "../../../../src/core/buckets/bucket.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";
import type { BucketChange } from "../../../../src/core/layout/bucket-change.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { clusterConfigOf } from "../../../../src/simulation/founders.ts";

const INITIAL_CONFIG = clusterConfigOf(["a", "b", "c"].map(parseNodeId));

function put(properties: Partial<BucketProperties>): BucketChange {
  return { kind: "put", name: DEFAULT_BUCKET, properties, expect: "present" };
}

function configAt(node: string, at: number, clusterConfig: ClusterConfig): SeenConfig {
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
  const version2 = changedConfig(INITIAL_CONFIG, raiseR);
  const version3 = changedConfig(version2, setTtl);

  test("accepts sequential changes only if every member ends with the last one", () => {
    const requests = [acked(10, raiseR, version2), acked(30, setTtl, version3)];
    const observations = [
      configAt("a", 0, INITIAL_CONFIG),
      configAt("a", 11, version2),
      configAt("b", 12, version2),
    ];
    const last = ["a", "b"].map((node) => configAt(node, 31, version3));
    expect(verdict({ seen: [...observations, ...last], requests, last })).toBe("true");
    // Member b missed the last change.
    expect(
      verdict({
        seen: observations,
        requests,
        last: [configAt("a", 31, version3), configAt("b", 12, version2)],
      }),
    ).toBe("false");
    // No member has the last change, although it was acknowledged.
    expect(verdict({ seen: observations, requests, last: [configAt("a", 12, version2)] })).toBe(
      "false",
    );
  });

  test("accepts a lower R from a node of an earlier release, but only as it was requested", () => {
    const finalisation = { release: "0.7.0", identity: "1f84b95bfc5bb2b9" } as const;
    const lowerR = put({ r: 2 });
    const verdictOn = (made: BucketChange, outcome: RequestedChange["outcome"]) =>
      verdict({
        seen: [
          configAt("a", 0, { ...version2, finalisation }),
          configAt("a", 2, { ...changedConfig(version2, made), finalisation }),
        ],
        requests: [{ change: lowerR, call: 1, outcome, clusterConfig: undefined }],
      });
    expect(verdictOn(lowerR, "unknown")).toBe("true");
    expect(verdictOn(lowerR, "not-applied")).toBe("false");
    expect(verdictOn(put({ r: 2, ttlSeconds: 7 }), "unknown")).toBe("false");
  });

  test("reports two different configurations with the same version", () => {
    const other = changedConfig(INITIAL_CONFIG, setTtl);
    const requests = [raiseR, setTtl].map((change): RequestedChange => ({
      change,
      call: 1,
      outcome: "unknown",
      clusterConfig: undefined,
    }));
    expect(
      verdict({ seen: [configAt("a", 2, version2), configAt("b", 9, version2)], requests }),
    ).toBe("true");
    expect(verdict({ seen: [configAt("a", 2, version2), configAt("b", 9, other)], requests })).toBe(
      "false",
    );
    expect(
      verdict({ seen: [configAt("a", 2, version2)], requests: [acked(1, setTtl, other)] }),
    ).toBe("false");
  });

  test("reports an acknowledged change that is missing from the configuration in its response", () => {
    expect(verdict({ requests: [acked(1, raiseR, INITIAL_CONFIG)] })).toBe("false");
  });

  test("reports a version that reverts a change, unless a client requested the revert", () => {
    const withoutRaisedR = { ...changedConfig(INITIAL_CONFIG, setTtl), version: 3 };
    const observations = [
      configAt("a", 0, INITIAL_CONFIG),
      configAt("a", 11, version2),
      configAt("a", 31, withoutRaisedR),
    ];
    const requests = [acked(10, raiseR, version2), acked(30, setTtl, withoutRaisedR)];
    expect(verdict({ seen: observations, requests })).toBe("false");
    // Reverting to R=2 is legal only if an earlier request for it may have been applied.
    const revert: RequestedChange = {
      ...acked(20, put({ r: 2 }), INITIAL_CONFIG),
      clusterConfig: undefined,
    };
    const reverted = { ...changedConfig(version2, put({ r: 2 })), version: 3 };
    const steps = [configAt("a", 11, version2), configAt("a", 31, reverted)];
    const inDoubt = { ...revert, outcome: "unknown" } as const;
    expect(verdict({ seen: steps, requests: [inDoubt] })).toBe("true");
    expect(verdict({ seen: steps, requests: [{ ...inDoubt, outcome: "not-applied" }] })).toBe(
      "false",
    );
    // A request made at time 32 cannot explain a revert seen at 31.
    expect(verdict({ seen: steps, requests: [{ ...inDoubt, call: 32 }] })).toBe("false");
  });
});
