import { expect, test } from "vitest";
import { levelOptions } from "../../../../src/node/io/level/level-options.ts";

const MiB = 1024 * 1024;
const GiB = 1024 * MiB;

test.each([
  [{}, 100, 64],
  [{}, 10, 16],
  [{}, 0, 4],
  [{ storageMemoryBytes: 64 * MiB }, 100, 16],
  [{ storageMemoryBytes: 16 * GiB }, 1_000, 128],
  [{ diskFreeBytesMin: 512 * MiB }, 100, 8],
  [{ diskFreeBytesMin: 0 }, 100, 64],
])("with %j on a disk of %i GiB, the write buffer has %i MiB", (limits, disk, buffer) => {
  expect(levelOptions(limits, disk * GiB).writeBufferSize).toBe(buffer * MiB);
});
