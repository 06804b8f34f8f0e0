import { expect, test } from "vitest";
import { storageError } from "../../../../../src/node/io/level/level-errors.ts";

test.for([
  ["ENOSPC", "No space left on device"],
  ["EDQUOT, glibc", "Disk quota exceeded"],
  ["EDQUOT, musl", "Quota exceeded"],
])("LevelDB's message for %s is classified as no-space", ([, text]) => {
  expect(storageError(new Error(`IO error: /data/db/000005.log: ${text}`)).kind).toBe("no-space");
});
