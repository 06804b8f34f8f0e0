// The console's bucket page: the form that turns text fields into a request, its warnings, and the search.
import { describe, expect, test } from "vitest";
import type { Bucket } from "../../../../../src/client/calls/bucket-calls.ts";
import { newBucket } from "../../../../../src/core/buckets/bucket-properties.ts";
import { found } from "../../../../../src/pages/console/cluster/buckets/found.ts";
import { lostGuarantees } from "../../../../../src/health/plans/lost-guarantees.ts";
import {
  propertiesFrom,
  outcomeOf,
  typedOf,
} from "../../../../../src/pages/console/cluster/buckets/typed.ts";

// A bucket in a cluster of 5 members, by default with N=3 R=2 W=2.
function bucket(name: string, overrides: Parameters<typeof newBucket>[0] = {}): Bucket {
  const properties = newBucket(overrides, 5);
  return { name, ...properties, ttlSeconds: properties.ttlSeconds ?? null };
}

describe("the bucket form", () => {
  test("converts the entered fields to JSON types, and omits those that the mode does not support", () => {
    const entered = { mode: "strong", n: " 5 ", r: "2", ttlSeconds: "none", changes: "on" };
    expect(propertiesFrom(entered)).toEqual({
      mode: "strong",
      n: 5,
      ttlSeconds: null,
      changes: "on",
    });
    expect(propertiesFrom({ ...entered, mode: "lww" })).toMatchObject({ mode: "lww", r: 2 });
  });

  test("omits unchanged fields", () => {
    const carts = bucket("carts", { mode: "siblings", ttlSeconds: 60 });
    // `typedOf` returns the form's text fields for an existing bucket.
    expect(propertiesFrom(typedOf(carts), carts)).toEqual({});
    expect(propertiesFrom({ ...typedOf(carts), ttlSeconds: "none" }, carts)).toEqual({
      ttlSeconds: null,
    });
  });

  test("sends an unchanged W that was typed beside a new N (N=5 R=3 W=3 to N=3 R=2 W=3)", () => {
    const typed = { n: "3", r: "2", w: "3" };
    expect(propertiesFrom(typed, bucket("wide", { n: 5 }))).toEqual({ n: 3, r: 2, w: 3 });
  });

  test("sends the present N only if it was typed while a change to another is pending (N=3 to 1)", () => {
    const forms = [{ n: "3" }, { n: "1" }, { ttlSeconds: "60" }];
    expect(forms.map((typed) => propertiesFrom(typed, bucket("b"), 1))).toEqual([
      { n: 3 },
      {},
      { ttlSeconds: 60 },
    ]);
  });

  test.each(["2h", "7,200", "1e3", "0x10", "-1"])(
    "rejects ttlSeconds %s and quotes it in the error",
    (text) => {
      expect(
        propertiesFrom({ ttlSeconds: text }, bucket("visits", { ttlSeconds: 3_600 })),
      ).toContain(`ttlSeconds: '${text}' is not an integer`);
    },
  );

  test("previews the resulting properties, or the reason why the nodes would reject them", () => {
    // The cluster has 5 members.
    expect(outcomeOf({ n: 5 }, 5)).toMatchObject({ n: 5, r: 3, w: 3 });
    expect(outcomeOf({ n: 9 }, 5)).toBe("n: 9 replicas need 9 members, but there are 5");
    const carts = bucket("carts", { changes: "on" });
    // Extra fields in a node's response must not be treated as bucket properties.
    const reported = { ...carts, documentVersion: 7 };
    expect(outcomeOf({ n: 5 }, 5, reported)).toMatchObject({ n: 5, r: 3, w: 3, changes: "on" });
    expect(outcomeOf({ r: 1 }, 5, reported)).toMatchObject({ n: 3, r: 1, w: 2 });
    expect(outcomeOf({ n: 5, r: 6 }, 5, reported)).toContain("r can become 1 to 5");
  });
});

describe("editing a bucket with N=3 R=2 W=2 on 3 members", () => {
  const warningsFor = (overrides: Parameters<typeof newBucket>[0]): readonly string[] =>
    lostGuarantees(bucket("b", { changes: "on" }), bucket("b", { changes: "on", ...overrides }), 3)
      .lost;

  test.each([
    [{ n: 1 }, "One lost disk permanently loses about 33% of the keys."],
    [{ n: 2 }, "One node that is down stops reads and writes for about 67% of the keys."],
    [{ w: 3 }, "One node that is down stops writes for all of the keys."],
    [{ w: 1 }, "One lost disk can lose acknowledged writes"],
    [{ r: 1 }, "A read can miss an acknowledged write"],
    [{ readRepair: "background" }, "A read can return an older version"],
    [{ durability: "async" }, "A power failure can lose"],
    [{ changes: "off" }, "The change feed stops"],
  ] as const)("to set %j shows the warning: %s", (overrides, warning) => {
    expect(warningsFor(overrides).join(" ")).toContain(warning);
  });

  test("shows no warning if no guarantee is weakened", () => {
    expect([warningsFor({}), warningsFor({ n: 5 })]).toEqual([[], []]);
  });
});

describe("bucket search", () => {
  const names = ["users", "carts-10", "old-carts", "carts-2", "locks"];
  const buckets = names.map((name) => bucket(name, name === "locks" ? { mode: "strong" } : {}));
  const search = (text: string): string =>
    found(buckets, text)
      .map(({ name }) => name)
      .join(" ");

  test("matches a whole mode name or part of a bucket name, and lists prefix matches first", () => {
    expect([
      search(""),
      search("carts"),
      search(" Old carts "),
      search("strong"),
      search("lw"),
    ]).toEqual([
      "carts-2 carts-10 locks old-carts users",
      "carts-2 carts-10 old-carts",
      "old-carts",
      "locks",
      "",
    ]);
  });
});
