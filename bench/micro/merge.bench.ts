import { bench, describe } from "vitest";
import { NOTHING_SEEN } from "../../src/core/causal/causal-context.ts";
import { NO_TIMESTAMP } from "../../src/core/hlc.ts";
import { encodeRecord } from "../../src/core/version/lww/lww-record.ts";
import { merge } from "../../src/core/version/merge.ts";
import { supersede } from "../../src/core/version/siblings/siblings.ts";
import { keyOf, writeAt } from "./records.ts";
import type { Write } from "./records.ts";

const KEY = keyOf("key00001234");

describe("merge, lww, 100 bytes", () => {
  const record = ({ version, recent }: Write): ReturnType<typeof encodeRecord> =>
    encodeRecord(KEY, version, recent);
  const stored = record(writeAt(1));
  const newer = record(writeAt(2));
  bench("the same record again", () => {
    merge(KEY, stored, stored);
  });
  bench("a newer one, which must remember the older write", () => {
    merge(KEY, stored, newer);
  });
  bench("an older one", () => {
    merge(KEY, newer, stored);
  });
});

describe("merge, siblings, 100 bytes each", () => {
  const by = (actor: number, writes: number): ReturnType<typeof supersede> => {
    let record: ReturnType<typeof supersede> | undefined;
    for (let at = 1; at <= writes; at += 1) {
      record = supersede(KEY, record, {
        ...writeAt(at, { actor }),
        context: NOTHING_SEEN,
        clock: NO_TIMESTAMP,
      });
    }
    if (record === undefined) throw new Error("at least one write");
    return record;
  };
  const one = by(0, 1);
  const other = by(1, 1);
  const eight = by(0, 8);
  const otherEight = by(1, 8);
  bench("1 with 1 of another actor", () => {
    merge(KEY, one, other);
  });
  bench("8 with 8 of another actor", () => {
    merge(KEY, eight, otherEight);
  });
});
