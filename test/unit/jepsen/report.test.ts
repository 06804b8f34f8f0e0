import { describe, expect, test } from "vitest";
import { DRAWN_OF_CHECKER_MAX, reportPage } from "../../../src/harness/report/page.ts";
import { get, put } from "../checker/support/operations.ts";
import { judged, SECOND } from "./support/run-folder.ts";

const CUT = { fault: "partition", what: "n1 | n2 n3", begin: 3 * SECOND, end: 6 * SECOND };
const LATER = { fault: "kill", what: "kill -9, one: n1", begin: 9 * SECOND, end: null };
const WRITES = [
  put("a", 1 * SECOND, 2 * SECOND, { stamp: 1, client: 1 }),
  put("b", 3 * SECOND, 4 * SECOND, { stamp: 2, client: 2 }),
];
const staleRead = (at: number) => get("a", at * SECOND, at * SECOND + 1, { stamp: 1, client: at });

describe("the report of a run", () => {
  test("draws a stale read after the writes that it should have seen, under the fault of that time", () => {
    const operations = [...WRITES, staleRead(5)];
    const page = reportPage(judged({ operations, faults: [CUT, LATER] }));
    expect(page).toContain("<h1>register-kill-r2w2-seed1: violated</h1>");
    const [, evidence = ""] =
      /<h2>regular: k<\/h2>.*?<table class="evidence">(.*?)<\/table>/s.exec(page) ?? [];
    const bars = [...evidence.matchAll(/<td>([^<]*)<\/td><td>[^<]*<\/td><td[^>]*><i/g)];
    expect(bars.map(([, what]) => what)).toEqual([
      CUT.what,
      "put a at any node",
      "put b at any node",
      "get a at any node",
    ]);
  });

  test(`draws ${DRAWN_OF_CHECKER_MAX} of 5 violations of a checker and says where the others are`, () => {
    const operations = [...WRITES, ...[5, 6, 7, 8, 9].map(staleRead)];
    const page = reportPage(judged({ operations }));
    expect(page.match(/<h2>regular: /g)).toHaveLength(DRAWN_OF_CHECKER_MAX);
    expect(page).toContain("<p>2 more of regular in results.json</p>");
  });

  test("does not say passed of a checker that examined nothing", () => {
    const page = reportPage(judged({}));
    expect(page).toContain("<td>one-effect</td><td>examined nothing</td>");
    expect(page).toContain("<td>regular</td><td>passed</td>");
  });
});
