// `kv test matrix`, which isolates one node and compares the behaviour of each (R, W) pair with quorum theory.
// The isolated node is the minority side, and the other two replicas are the majority side. A nemesis file holds the
// shell commands that inject faults.
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { Probe, type ProbeClient } from "../../../../../src/cli/quorum/matrix/probe.ts";
import {
  contradictionsOf,
  pairsOf,
  predict,
  readsNeedAgreement,
  type Pair,
  type Side,
} from "../../../../../src/cli/quorum/matrix/theory.ts";
import { KvError, type ErrorCode } from "../../../../../src/core/errors.ts";
import { FakeNode } from "../../../../support/fakes/fake-node.ts";
import { kv } from "../../../../support/processes/shell.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";

const LWW = { n: 3, mode: "lww" } as const;

// "12" stands for R=1 W=2.
test("the predicted availability and anomalies of each (R, W) pair in a network partition match the docs (N=3)", () => {
  const pairsWhere = (holds: (pair: Pair) => boolean): string =>
    pairsOf(LWW)
      .filter(holds)
      .map(({ r, w }) => `${r}${w}`)
      .join(" ");
  expect(pairsWhere((pair) => predict(pair, LWW).majorityReads)).toBe("11 12 13 21 22 23");
  expect(pairsWhere((pair) => predict(pair, LWW).majorityWrites)).toBe("11 12 21 22");
  expect(pairsWhere((pair) => predict(pair, LWW).minorityReads)).toBe("11 12");
  expect(pairsWhere((pair) => predict(pair, LWW).minorityWrites)).toBe("11 21");
  expect(pairsWhere((pair) => predict(pair, LWW).staleReads)).toBe("11 12 21");
  expect(pairsWhere((pair) => predict(pair, LWW).supersededWrites)).toBe("11 21");
  expect(pairsWhere((pair) => predict(pair, LWW).lostWrites)).toBe("");
  // Here the majority can read only keys on which its replicas agree, because read repair needs all three.
  expect(pairsWhere((pair) => readsNeedAgreement(pair, LWW))).toBe("23");
});

test("the predictions follow N and the mode", () => {
  const five = { n: 5, mode: "siblings" } as const;
  expect(pairsOf(five)).toHaveLength(25);
  expect(predict({ r: 4, w: 1 }, five)).toMatchObject({
    majorityReads: true,
    minorityWrites: true,
    staleReads: true,
    supersededWrites: false,
  });
  expect(predict({ r: 5, w: 1 }, five)).toMatchObject({
    majorityWrites: false,
    minorityWrites: false,
    staleReads: false,
  });
  expect(pairsOf({ n: 4, mode: "strong" })).toEqual([{ r: 3, w: 3 }]);
});

test("a prediction is contradicted if reads fail unexpectedly, but not if a possible stale read does not occur", () => {
  const predicted = predict({ r: 1, w: 1 }, LWW);
  const observed = { ...predicted, staleReads: false, minorityReads: false };
  expect(contradictionsOf(observed, predicted)).toEqual(["minorityReads"]);
});

interface Store {
  readonly mode?: "lww" | "siblings";
  /** The error of every request on the minority side. */
  readonly minorityError?: ErrorCode;
  /** What the heal does with the minority's writes. */
  readonly heal: "merges" | "discards";
}

/** Runs the scenario against an in-memory store whose two sides diverge during the network partition. */
async function observe({ heal, minorityError, mode = "lww" }: Store) {
  const shared = new Map<string, string>();
  let minorityWrites: Map<string, string> | undefined;
  let atPartition = new Map<string, string>();
  const clientOf = (side: Side): ProbeClient => {
    const isolatedWrites = (): Map<string, string> | undefined => {
      if (side === "majority" || minorityWrites === undefined) return undefined;
      if (minorityError !== undefined) throw new KvError(minorityError, "too few replicas");
      return minorityWrites;
    };
    return {
      locate: async (key: string) => ({
        // The isolated node, n3, is a replica only of keys that end in -2.
        preferenceList: key.endsWith("-2") ? [{ node: "n3" }] : [],
      }),
      put: async (key: string, value: string) => (isolatedWrites() ?? shared).set(key, value),
      async get(key: string) {
        const own = isolatedWrites();
        return { text: () => (own ? (own.get(key) ?? atPartition.get(key)) : shared.get(key)) };
      },
    } as unknown as ProbeClient;
  };
  const clients = { majority: clientOf("majority"), minority: clientOf("minority") };
  const probe = new Probe({ mode }, { clients, retry: (request) => request() });
  await probe.prepare("n3");
  atPartition = new Map(shared);
  minorityWrites = new Map();
  await probe.probe();
  if (heal === "merges") for (const [key, value] of minorityWrites) shared.set(key, value);
  minorityWrites = undefined;
  return { ...(await probe.verify()), keys: [...shared.keys()] };
}

describe("the network partition scenario of kv test matrix", () => {
  test("uses only keys of which the isolated node is a replica", async () => {
    const { keys } = await observe({ heal: "merges" });
    // Each key is named after the side that writes it during the partition.
    expect(keys).toEqual(["untouched-2", "majority-2", "minority-2", "both-2"]);
  });

  test("reports a write that last-write-wins discards as superseded, not lost", async () => {
    expect((await observe({ heal: "merges" })).behaviour).toEqual(predict({ r: 1, w: 1 }, LWW));
  });

  test("reports an acknowledged write that is missing after the heal as lost", async () => {
    const { behaviour, evidence } = await observe({ heal: "discards" });
    expect(contradictionsOf(behaviour, predict({ r: 1, w: 1 }, LWW))).toEqual(["lostWrites"]);
    expect(evidence.lostWrites).toMatch(/minority side wrote 'minority'.* return 'initial'/);
  });

  test("reports a write that a siblings bucket discards as lost", async () => {
    const { behaviour } = await observe({ heal: "merges", mode: "siblings" });
    expect(behaviour).toMatchObject({ supersededWrites: false, lostWrites: true });
  });

  test("detects a store that serves the minority side despite R=2 W=2", async () => {
    const { behaviour } = await observe({ heal: "merges" });
    expect(contradictionsOf(behaviour, predict({ r: 2, w: 2 }, LWW))).toEqual([
      "minorityReads",
      "minorityWrites",
      "staleReads",
      "supersededWrites",
    ]);
  });

  test("records a write-unavailable error as unavailability, but throws an unrelated error", async () => {
    const { behaviour } = await observe({ heal: "merges", minorityError: "write-unavailable" });
    expect(behaviour).toEqual(predict({ r: 2, w: 2 }, LWW));
    await expect(observe({ heal: "merges", minorityError: "forbidden" })).rejects.toThrow(KvError);
  });
});

describe("kv test matrix exits with 2 and sends no request if given", () => {
  test.for<[string, object | undefined, string]>([
    ["--endpoints without --nemesis", undefined, "--endpoints needs --nemesis FILE"],
    [
      "a --nemesis (fault injection) file without a partition command",
      { nodes: ["a"], kill: ":", start: ":" },
      "cannot partition",
    ],
    [
      "a --nemesis (fault injection) file with more nodes than there are endpoints",
      { nodes: ["a", "b", "c"], partition: ":", heal: ":" },
      "names 3 nodes, but --endpoints has 1",
    ],
  ])("%s", async ([, nemesis, message]) => {
    await using node = await FakeNode.open(() => "reset");
    const file = join(temporaryFolder(), "nemesis.json");
    await writeFile(file, JSON.stringify(nemesis ?? {}));
    const flags = nemesis === undefined ? [] : ["--nemesis", file];
    const { exitCode, stderr } = await kv(["test", "matrix", "-e", node.url, ...flags]);
    expect(stderr).toContain(message);
    expect([exitCode, node.requests]).toEqual([2, []]);
  });
});
