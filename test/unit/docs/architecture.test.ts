import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

test("docs/contribute/architecture.md lists every metadata key that a node stores", () => {
  const entries = readdirSync("src/node", { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .flatMap((file) => [
      ...readFileSync(`src/node/${file}`, "utf8").matchAll(/_KEY = metaKey\("([^"]+)"\)/g),
    ])
    // Metadata keys are stored with the prefix "m".
    .map(([, name = ""]) => `m${name}`);
  expect(entries.length).toBeGreaterThan(5);
  const page = readFileSync("docs/contribute/architecture.md", "utf8");
  expect(entries.filter((entry) => !page.includes(`| \`${entry}\``))).toEqual([]);
});
