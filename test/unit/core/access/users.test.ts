import { describe, expect, test } from "vitest";
import { hasCode } from "../../../../src/core/errors.ts";
import type { BucketName } from "../../../../src/core/ids.ts";
import {
  ANYBODY,
  checkAllowed,
  usersFingerprint,
  parseUsers,
  repeatWarnings,
  ROLES,
  usersText,
  type Role,
  type User,
} from "../../../../src/core/access/users.ts";

const HASH = "0f".repeat(32);

/** The contents of a users file. */
const usersFile = (users: unknown): string => JSON.stringify({ users });

function allowed(user: User, role: Role, bucket?: string): boolean {
  try {
    checkAllowed(user, role, bucket as BucketName | undefined);
    return true;
  } catch (error) {
    if (!hasCode(error, "forbidden")) throw error;
    return false;
  }
}

describe("the users file", () => {
  const entries = {
    shop: { role: "writer", buckets: ["carts"], tokenSha256: HASH },
    "Ada Lovelace": { role: "operator" },
    prometheus: { role: "reader", buckets: [] },
  };

  test("round-trips through parsing and serialisation", () => {
    const users = parseUsers(usersFile(entries));
    expect([...users.keys()]).toEqual(Object.keys(entries));
    expect(parseUsers(usersText(users))).toEqual(users);
    expect(parseUsers(`\uFEFF${usersText(users)}`), "with a byte order mark").toEqual(users);
    expect(JSON.parse(usersText(users))).toEqual({ users: entries });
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
    expect(new Set(others).size).toBe(4);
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
  ])("%s is refused: %s", (content, message) => {
    expect(() => parseUsers(content)).toThrow(message);
  });
});

describe("authorisation", () => {
  const users = ROLES.map((role) => ({ ...ANYBODY, name: role, role }));

  test("a role has the permissions of every lower role", () => {
    const table = users.map((user) => ROLES.map((role) => allowed(user, role, "carts")));
    // Rows are the user's role and columns the required role: reader, writer, operator.
    expect(table).toEqual([
      [true, false, false],
      [true, true, false],
      [true, true, true],
    ]);
  });

  test("a user limited to some buckets is denied others, but may make requests without a bucket", () => {
    const buckets = new Set(["carts" as BucketName]);
    const writer: User = { ...ANYBODY, role: "writer", buckets };
    expect(allowed(writer, "writer", "carts")).toBe(true);
    expect(allowed(writer, "reader", "orders")).toBe(false);
    expect(allowed(writer, "reader")).toBe(true);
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
