// Client connections are capped, so that file descriptors remain for storage and peers. The configured limit is 10,000.
import { expect, test } from "vitest";
import { connectionsWithin } from "../../../../../src/node/io/files/open-files.ts";

/** The text of /proc/self/limits. */
const limits = (files: number | string): string =>
  `Max processes             96000                96000                processes\nMax open files            ${files}                1048576              files\n`;

// 1,500 descriptors are reserved, but clients may always use a quarter of the open-file limit.
test.each([
  [65_536, 10_000],
  [11_500, 10_000],
  [4_096, 2_596],
  [1_024, 256],
  ["unlimited", 10_000],
])("an open-file limit of %s allows %i client connections", (files, connections) => {
  expect(connectionsWithin(10_000, limits(files))).toBe(connections);
});

test("the configured connection limit applies if the system reports no open-file limit", () => {
  expect(connectionsWithin(10_000, "")).toBe(10_000);
});
