import { describe, expect, test } from "vitest";
import { callTree, hottest, type CpuProfile } from "../../../bench/profile/cpu-profile.ts";
import { flamePage } from "../../../bench/profile/flame-page.ts";

const frame = (functionName: string, url = "", lineNumber = -1) => ({
  functionName,
  url,
  lineNumber,
});

/**
 * The root calls a and also idles; a calls a function whose name is HTML. The samples are at 1,100, 1,200, … 1,600 µs.
 */
const PROFILE: CpuProfile = {
  nodes: [
    { id: 1, callFrame: frame("(root)"), children: [2, 4] },
    { id: 2, callFrame: frame("a", "file:///project/dist/a.js", 9), children: [3] },
    { id: 3, callFrame: frame("</script><b>", "node:net", 4) },
    { id: 4, callFrame: frame("(idle)") },
  ],
  startTime: 1_000,
  // The id of the node that was running at each sample.
  samples: [2, 2, 3, 4, 3, 2],
  timeDeltas: [100, 100, 100, 100, 100, 100],
};
const ALL = { fromMicros: 0, toMicros: 10_000 };

describe("the call tree of a profile", () => {
  test("counts each function's self and total time, excluding idle time", () => {
    const { totalMicros, children } = callTree(PROFILE, ALL, "/project");
    expect(totalMicros).toBe(500);
    expect(children).toEqual([
      expect.objectContaining({ place: "dist/a.js:10", selfMicros: 300, totalMicros: 500 }),
    ]);
  });

  test("excludes samples outside the measured interval", () => {
    const { totalMicros } = callTree(PROFILE, { fromMicros: 1_150, toMicros: 1_350 }, "/project");
    expect(totalMicros).toBe(200);
  });

  test("lists the functions with the most self time first", () => {
    const hot = hottest(callTree(PROFILE, ALL, "/project"), 2);
    expect(hot.map(({ name, selfMicros }) => [name, selfMicros])).toEqual([
      ["a", 300],
      ["</script><b>", 200],
    ]);
  });
});

test("the flame graph is self-contained and escapes HTML in function names", () => {
  const page = flamePage("<t>", "a & b", callTree(PROFILE, ALL, "/project"));
  expect(page).not.toMatch(/<b>|<t>|\b(src|href)=/);
  // Only the page's own two scripts are closed.
  expect(page.match(/<\/script>/g)).toHaveLength(2);
  expect(page).toContain("&#60;/script&#62;");
});
