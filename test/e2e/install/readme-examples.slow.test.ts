import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { PROJECT } from "../../support/project.ts";
import { expectedOutput, runSnippets, snippetsOf } from "./snippets.ts";

const PAGES = [
  "README.md",
  "docs/reference/client.md",
  "docs/reference/client-admin.md",
  "docs/reference/json-buckets.md",
  "docs/build/adapters.md",
  "docs/build/change-feed.md",
  "docs/build/counters.md",
  "docs/build/listings.md",
  "docs/build/live-copy.md",
  "docs/build/locks.md",
  "docs/build/quorums.md",
  "docs/build/read-and-write.md",
  "docs/build/retries.md",
  "docs/build/sets-and-counts.md",
  "docs/build/transactions.md",
  "docs/operate/history.md",
];

test("the TypeScript snippets of the README and the manual compile and print what their comments say", async () => {
  const snippets = PAGES.flatMap((page) => snippetsOf(readFileSync(join(PROJECT, page), "utf8")));
  expect(snippets.length).toBeGreaterThanOrEqual(PAGES.length);
  expect(await runSnippets(snippets)).toEqual(snippets.map(expectedOutput));
});
