import { describe, expect, test } from "vitest";
import {
  usersFingerprint,
  parseUsers,
  parseUsersJson,
  repeatWarnings,
  usersText,
} from "../../../../src/core/access/users.ts";

const HASH = "0f".repeat(32);

/** The contents of a users file. */
const usersFile = (users: unknown): string => JSON.stringify({ users });

describe("the users file", () => {
  const entries = {
    shop: { role: "writer", buckets: ["carts"], tokenSha256: HASH },
    "Ada Lovelace": { role: "operator" },
    prometheus: { role: "reader", buckets: [] },
    everywhere: { role: "writer" },
    acme: { grants: ["read:config", "write:carts/acme/ü:*/"] },
  };

  test("round-trips through parsing and serialisation", () => {
    const users = parseUsers(usersFile(entries));
    expect([...users.keys()]).toEqual(Object.keys(entries));
    expect(parseUsers(usersText(users))).toEqual(users);
    expect(parseUsers(`\uFEFF${usersText(users)}`), "with a byte order mark").toEqual(users);
    expect(JSON.parse(usersText(users))).toEqual({ users: entries });
  });

  test("has the form of earlier releases wherever that says the same", () => {
    const written = (grants: readonly string[]): unknown =>
      JSON.parse(usersText(parseUsers(usersFile({ a: { grants } }))));
    expect(written(["read:x", "read:y", "read:x"])).toEqual({
      users: { a: { role: "reader", buckets: ["x", "y"] } },
    });
    expect(written([])).toEqual({ users: { a: { role: "writer", buckets: [] } } });
    for (const grants of [["read:x", "write:y"], ["write:x/p/"]])
      expect(written(grants)).toEqual({ users: { a: { grants } } });
  });

  test("reuses a known user only if its entry is unchanged", () => {
    const known = parseUsersJson(entries);
    const { acme, shop } = entries;
    for (const changed of [
      {},
      { shop: { role: "writer", tokenSha256: HASH } },
      { shop: { ...shop, role: "reader" } },
      { shop: { ...shop, buckets: ["other"] } },
      { shop: { ...shop, tokenSha256: "1f".repeat(32) } },
      { everywhere: { role: "writer", buckets: [] } },
      { acme: { grants: acme.grants.slice(0, 1) } },
      { acme: { ...acme, requestsPerSecond: 1 } },
    ]) {
      const json = structuredClone({ ...entries, ...changed });
      const parsed = parseUsersJson(json, known);
      expect(parsed).toEqual(parseUsersJson(json));
      expect([...known.keys()].filter((name) => parsed.get(name) !== known.get(name))).toEqual(
        Object.keys(changed),
      );
    }
    expect(() => parseUsersJson({ acme: { ...acme, denies: [] } }, known)).toThrow("unknown field");
  });

  test("has a fingerprint that ignores order but changes with the users or the secret", () => {
    const fingerprint = (users: object, secret = "s") =>
      usersFingerprint(parseUsers(usersFile(users)), secret);
    const twoUsers = (buckets: readonly string[]) => ({
      a: { role: "reader", buckets },
      b: entries.shop,
    });
    const { a, b } = twoUsers(["y", "x"]);
    // Pinned, because nodes of other releases compare this fingerprint with their own.
    expect(fingerprint(twoUsers(["x", "y"]))).toBe("e312f95bccd6");
    expect(fingerprint({ b, a })).toBe(fingerprint(twoUsers(["x", "y"])));
    const others = [
      fingerprint(twoUsers(["x", "y"])),
      fingerprint(twoUsers(["x"])),
      fingerprint({ a }),
      fingerprint({ a, b }, "t"),
    ];
    const granted = (...grants: string[]) => fingerprint({ a, b: { grants } });
    expect(granted("read:x/a/", "read:y")).toBe(granted("read:y", "read:x/a/"));
    expect(new Set([...others, granted("read:x/a/"), granted("read:x/b/")]).size).toBe(6);
  });

  test.each([
    ["{", "the file is not JSON"],
    ["[]", "the file is not a JSON object"],
    ["{}", 'the file must have the form {"users": {…}}'],
    ['{"users": {}, "groups": {}}', 'the file must have the form {"users": {…}}'],
    [usersFile([]), "users is not a JSON object"],
    [
      usersFile({ "": { role: "reader" } }),
      "'' is not a user name: use 1 to 64 printable ASCII characters",
    ],
    [usersFile({ a: "reader" }), "'a' is not a JSON object"],
    [usersFile({ a: { role: "writer", grants: ["read:b/p/"] } }), "replace role and buckets"],
    [usersFile({ a: { grants: null } }), "the grants of 'a' must be a list"],
    [usersFile({ a: { grants: [["read:b"]] } }), "it must be a string"],
    [usersFile({ a: { grants: ["carts/acme/"] } }), "use read:BUCKET or write:BUCKET"],
    [usersFile({ a: { grants: ["read:*"] } }), "'*' is not a bucket name"],
    [usersFile({ a: { grants: ["read:b/"] } }), "its prefix is empty"],
    [usersFile({ a: { grants: ["read:b/p/\r"] } }), "has a control character"],
    [usersFile({ a: { grants: ["read:b/\ud800"] } }), "is not Unicode"],
    [usersFile({ a: { grants: [`read:b/${"ü".repeat(513)}`] } }), "1024 bytes"],
    [
      usersFile({ a: { grants: Array.from({ length: 257 }, (_, at) => `read:b/${at}/`) } }),
      "at most 256 grants, but 'a' has 257",
    ],
    [usersFile({ a: {} }), "the role of 'a' must be one of reader, writer, operator"],
    [usersFile({ a: { role: "root" } }), "the role of 'a' must be one of reader, writer, operator"],
    [
      usersFile({ a: { role: "reader", bucket: "b" } }),
      "'a' has the unknown field 'bucket'; valid fields are role, buckets",
    ],
    [
      usersFile({ a: { role: "reader", buckets: "b" } }),
      "the buckets of 'a' must be a list of bucket names",
    ],
    [
      usersFile({ a: { role: "reader", buckets: ["B"] } }),
      "the buckets of 'a' must be a list of bucket names",
    ],
    [
      usersFile({ a: { role: "operator", buckets: ["b"] } }),
      "operators cannot be limited to buckets",
    ],
    [
      usersFile({ a: { role: "reader", tokenSha256: "token" } }),
      "must be 64 lower-case hexadecimal digits",
    ],
    [
      usersFile({
        a: { role: "reader", tokenSha256: HASH },
        b: { role: "writer", tokenSha256: HASH },
      }),
      "'a' and 'b' have the same token",
    ],
  ])("file %# is refused: $1", (content, message) => {
    expect(() => parseUsers(content)).toThrow(message);
  });
});

test.each<[string, string[]]>([
  ['{"users":{"a":{"role":"reader"},"b":{"role":"reader","buckets":["role","role"]}}}', []],
  [String.raw`{"users":{"{\"a\":":{},"a":{},"\u0061" :{},"a":{}}}`, ["the user 'a'"]],
  ['{"users":{"a":{"role":"reader","role":"operator"}}}', ["the field 'role' of the user 'a'"]],
  ['{"users":{},"users":{}}', ['"users"']],
])("the users file %s repeats %j", (text, repeated) => {
  expect(repeatWarnings(text).map((warning) => warning.split(" appears")[0])).toEqual(repeated);
});
