// The console's diagram of what each read quorum would return. A bracket joins the replicas of one quorum, `places` are
// their column indexes, and a lane is a row of brackets.
// There is one line per value of R, and a bracket's `result` is an index into its line's results.
import { describe, expect, test } from "vitest";
import type {
  ExplainedRead,
  KeyExplanation,
} from "../../../../../src/client/responses/key-explanation.ts";
import { readLines } from "../../../../../src/pages/console/keys/replicas/brackets.ts";

function explained(nodes: readonly string[], reads: KeyExplanation["reads"]) {
  return { replicas: nodes.map((node) => ({ node })), reads };
}

/** The quorums in `from` return this version, with or without read repair. */
const read = (version: string, repairs: boolean, ...from: string[][]): ExplainedRead => ({
  outcome: "found",
  versions: [version],
  repairs,
  from,
});

describe("the diagram of read quorums for a key with one stale replica", () => {
  const lines = readLines(
    explained(
      ["n1", "n2", "n3"],
      [
        { r: 1, results: [read("A", false, ["n1"], ["n2"]), read("B", false, ["n3"])] },
        {
          r: 2,
          results: [read("A", false, ["n1", "n2"]), read("A", true, ["n3", "n1"], ["n2", "n3"])],
        },
      ],
    ),
  );

  test("draws a bracket for each quorum, and puts brackets that do not overlap in one row", () => {
    expect(lines.map(({ r }) => r)).toEqual([2, 1]);
    expect(lines[1]?.lanes).toEqual([
      [
        { places: [0], result: 0 },
        { places: [1], result: 0 },
        { places: [2], result: 1 },
      ],
    ]);
    expect(lines[0]?.lanes.map((lane) => lane.map(({ places }) => places))).toEqual([
      [[0, 1]],
      [[0, 2]],
      [[1, 2]],
    ]);
  });

  test("merges results that return the same version, with or without read repair", () => {
    expect(lines[0]?.results).toMatchObject([{ versions: ["A"], repairs: "some" }]);
    expect(lines[1]?.results).toMatchObject([{ versions: ["A"] }, { versions: ["B"] }]);
  });
});

// The limit is 4 quorums per result, or 2 from 6 replicas on.
test.each([
  [5, 4],
  [11, 2],
])(
  "with %i replicas, the quorum diagram draws only %i read quorums and counts the rest",
  (count, drawn) => {
    const nodes = Array.from({ length: count }, (_, i) => `n${i}`);
    const sets = nodes.flatMap((a, i) => nodes.slice(i + 1).map((b) => [a, b]));
    const [line] = readLines(explained(nodes, [{ r: 2, results: [read("A", false, ...sets)] }]));
    expect(line?.lanes.flat()).toHaveLength(drawn);
    expect(line?.setsLeftOut).toBe(sets.length - drawn);
  },
);

test("the quorum diagram draws no quorum for a read that no replica responds to", () => {
  const failed = { outcome: "read-unavailable", versions: [], repairs: false, from: [] };
  const [line] = readLines(explained(["n1"], [{ r: 1, results: [failed] }]));
  expect(line).toMatchObject({ lanes: [], results: [{ outcome: "read-unavailable" }] });
});
