import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { BucketName, Key } from "../../../../src/core/ids.ts";
import {
  livenessInRow,
  NO_EXPIRY,
  partitionInRow,
  rowOf,
} from "../../../../src/core/listing/index-row.ts";
import { partitionOfRecordKey, recordKey } from "../../../../src/core/record-key.ts";

const ROWS = fc
  .record({
    key: fc.uint8Array({ minLength: 1, maxLength: 300 }),
    liveness: fc.oneof(fc.constantFrom<"plain" | number>("plain", 0, NO_EXPIRY), fc.maxSafeNat()),
  })
  .map(({ key, liveness }) => {
    const address = recordKey("b" as BucketName, key as Key, undefined);
    const { key: row, value = new Uint8Array() } = rowOf(address, liveness);
    return { address, liveness, row, value };
  });

test("a row's value is ASCII, and keeps the partition and the liveness", async () => {
  await fc.assert(
    fc.property(ROWS, ({ address, liveness, row, value }) => {
      expect(Math.max(...value)).toBeLessThan(0x80);
      expect(partitionInRow(value)).toBe(partitionOfRecordKey(address));
      expect(livenessInRow(row, value)).toBe(liveness);
    }),
  );
});

test("a row with a flipped bit is corrupt, whether its value is read as bytes or as text", async () => {
  await fc.assert(
    fc.property(ROWS, fc.nat(), fc.nat(7), ({ row, value }, position, bit) => {
      const bytes = Buffer.concat([row, value]);
      const at = position % bytes.length;
      bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
      const [key, read] = [bytes.subarray(0, row.length), bytes.subarray(row.length)];
      expect(livenessInRow(key, read)).toBeUndefined();
      expect(livenessInRow(key, Buffer.from(read.toString()))).toBeUndefined();
    }),
  );
});
